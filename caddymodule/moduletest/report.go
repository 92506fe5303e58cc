package moduletest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/text/codeframe"
)

// Report writes results for people.
type Report struct {
	Out io.Writer
	// Style is how Out can look.
	Style codeframe.Style

	passed, failed, skipped int
	took                    time.Duration
}

// File writes what became of a file.
func (r *Report) File(f File) {
	fmt.Fprintln(r.Out, f.Path)
	r.took += f.Took
	if len(f.Tests) == 0 && f.Err == nil {
		fmt.Fprintln(r.Out, "  "+r.Style.Paint(codeframe.Gray, "no tests to run"))
	}
	for _, t := range f.Tests {
		switch {
		case t.Skipped:
			r.skipped++
			fmt.Fprintf(r.Out, "  %s %s\n", r.Style.Paint(codeframe.Gray, "-"), r.Style.Paint(codeframe.Gray, t.Name))
		case t.Err != nil:
			r.failed++
			fmt.Fprintf(r.Out, "  %s %s\n", r.Style.Paint(codeframe.Red, "✗"), t.Name)
			r.failure(f.Path, t.Err)
		default:
			r.passed++
			fmt.Fprintf(r.Out, "  %s %s %s\n", r.Style.Paint(codeframe.Green, "✓"), t.Name, r.Style.Paint(codeframe.Gray, short(t.Took)))
		}
		r.lines(t.Lines, t.Err != nil)
	}
	if f.Err != nil {
		r.failed++
		fmt.Fprintf(r.Out, "  %s the file cannot be run\n", r.Style.Paint(codeframe.Red, "✗"))
		r.failure(f.Path, f.Err)
	}
	r.lines(f.Lines, f.Err != nil)
}

// End writes the sum.
func (r *Report) End() {
	var parts []string
	for _, part := range []struct {
		count       int
		what, color string
	}{{r.failed, "failed", codeframe.Red}, {r.passed, "passed", codeframe.Green}, {r.skipped, "skipped", codeframe.Gray}} {
		if part.count > 0 {
			parts = append(parts, r.Style.Paint(part.color, fmt.Sprintf("%d %s", part.count, part.what)))
		}
	}
	fmt.Fprintf(r.Out, "\n%s in %s\n", strings.Join(parts, ", "), short(r.took))
}

// Failed tells whether anything has.
func (r *Report) Failed() bool { return r.failed > 0 }

// Empty tells whether there was no test.
func (r *Report) Empty() bool { return r.failed+r.passed+r.skipped == 0 }

func short(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

const indent = "      "

// failure writes why a test has failed, and the code around the place.
func (r *Report) failure(path string, err error) {
	failures := js.Errors(err)
	if len(failures) == 0 {
		r.text(err.Error())
		return
	}
	for _, e := range failures {
		r.text(e.Message)
		if e.Line == 0 {
			continue
		}
		file := filepath.Join(filepath.Dir(path), filepath.FromSlash(e.File))
		fmt.Fprintf(r.Out, "%s%s\n", indent, r.Style.Paint(codeframe.Gray, fmt.Sprintf("at %s:%d:%d", file, e.Line, e.Column)))
		r.frame(file, e.Line, e.Column)
	}
}

// text writes a message. What it compares is coloured.
func (r *Report) text(message string) {
	for line := range strings.Lines(strings.TrimRight(message, "\n")) {
		line = strings.TrimRight(line, "\n")
		switch {
		case strings.HasPrefix(line, "-"):
			line = r.Style.Paint(codeframe.Green, line)
		case strings.HasPrefix(line, "+"):
			line = r.Style.Paint(codeframe.Red, line)
		}
		fmt.Fprintln(r.Out, indent+line)
	}
}

// frame writes the lines around a place in a file.
func (r *Report) frame(file string, line, column int) {
	var b bytes.Buffer
	style := r.Style
	if style.Width > 0 {
		style.Width = max(style.Width-len(indent), 1)
	}
	if data, err := os.ReadFile(file); err == nil { // else there is nothing to show
		style.Write(&b, data, line, column)
	}
	for text := range strings.Lines(b.String()) {
		fmt.Fprint(r.Out, indent+text)
	}
}

// lines writes what was logged. Reasons help only where a test has failed.
func (r *Report) lines(all []Line, failed bool) {
	for _, line := range all {
		if line.Reason && !failed {
			continue
		}
		source := line.Source
		if source != "" {
			source += ": "
		}
		for text := range strings.Lines(line.Text) {
			fmt.Fprintln(r.Out, indent+r.Style.Paint(codeframe.Gray, "│ "+source+strings.TrimRight(text, "\n")))
		}
	}
}

// ErrNone is why nothing was tested.
var ErrNone = errors.New("no tests were found")

// Line is what a module or a test has written to its console, or why the gateway has not served a request.
type Line struct {
	Source string // the module, if it is from one
	Text   string
	Reason bool // it is not from a console
}

// takeLines returns the lines that were logged since the last call.
func takeLines(logs *observer.ObservedLogs) (lines []Line) {
	for _, e := range logs.TakeAll() {
		line := Line{Text: e.Message, Source: e.LoggerName[strings.LastIndexByte(e.LoggerName, '.')+1:]}
		for _, f := range e.Context {
			if err, ok := f.Interface.(error); ok && f.Type == zapcore.ErrorType {
				line.Text += ": " + err.Error()
				line.Reason = true
			}
		}
		lines = append(lines, line)
	}
	return lines
}
