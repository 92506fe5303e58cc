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
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
)

// Report prints human-readable results.
type Report struct {
	Out io.Writer
	// Style sets the colors and width for Out.
	Style codeframe.Style

	passed, failed, skipped int
	took                    time.Duration
}

// File prints the results of one file, and adds them to the totals for [Report.End].
func (r *Report) File(f File) {
	fmt.Fprintln(r.Out, f.Path)
	r.took += f.Took
	if len(f.Tests) == 0 && f.Err == nil {
		fmt.Fprintln(r.Out, "  "+r.Style.Paint(codeframe.Gray, "no tests to run"))
	}

	for _, test := range f.Tests {
		r.printTest(f.Path, test)
	}

	fileFailed := f.Err != nil
	if fileFailed {
		r.failed++
		fmt.Fprintf(r.Out, "  %s the file cannot be run\n", r.Style.Paint(codeframe.Red, "✗"))
		r.printFailure(f.Path, f.Err)
	}
	r.printLogLines(f.Lines, fileFailed)
}

// printTest prints the result of one test of the file at path, and counts it.
func (r *Report) printTest(path string, test Result) {
	testFailed := test.Err != nil
	switch {
	case test.Skipped:
		r.skipped++
		name := r.Style.Paint(codeframe.Gray, test.Name)
		fmt.Fprintf(r.Out, "  %s %s\n", r.Style.Paint(codeframe.Gray, "-"), name)
	case testFailed:
		r.failed++
		fmt.Fprintf(r.Out, "  %s %s\n", r.Style.Paint(codeframe.Red, "✗"), test.Name)
		r.printFailure(path, test.Err)
	default:
		r.passed++
		took := r.Style.Paint(codeframe.Gray, formatDuration(test.Took))
		fmt.Fprintf(r.Out, "  %s %s %s\n", r.Style.Paint(codeframe.Green, "✓"), test.Name, took)
	}
	r.printLogLines(test.Lines, testFailed)
}

// End prints the summary.
func (r *Report) End() {
	var parts []string
	for _, part := range []struct {
		count        int
		label, color string
	}{
		{r.failed, "failed", codeframe.Red},
		{r.passed, "passed", codeframe.Green},
		{r.skipped, "skipped", codeframe.Gray},
	} {
		if part.count > 0 {
			parts = append(parts, r.Style.Paint(part.color, fmt.Sprintf("%d %s", part.count, part.label)))
		}
	}
	fmt.Fprintf(r.Out, "\n%s in %s\n", strings.Join(parts, ", "), formatDuration(r.took))
}

// Failed reports whether any test or file failed.
func (r *Report) Failed() bool { return r.failed > 0 }

// Empty reports whether there were no tests.
func (r *Report) Empty() bool { return r.failed+r.passed+r.skipped == 0 }

func formatDuration(d time.Duration) string {
	if d < time.Second {
		return fmt.Sprintf("%d ms", d.Milliseconds())
	}
	return fmt.Sprintf("%.1f s", d.Seconds())
}

const indent = "      "

// printFailure prints a test's error with a source excerpt.
func (r *Report) printFailure(path string, err error) {
	failures := js.Errors(err)
	if len(failures) == 0 {
		r.printMessage(err.Error())
		return
	}

	for _, e := range failures {
		r.printMessage(e.Message)
		if e.Line == 0 {
			continue
		}

		file := filepath.Join(filepath.Dir(path), filepath.FromSlash(e.File))
		position := fmt.Sprintf("at %s:%d:%d", file, e.Line, e.Column)
		fmt.Fprintf(r.Out, "%s%s\n", indent, r.Style.Paint(codeframe.Gray, position))
		r.printExcerpt(file, e.Line, e.Column)
	}
}

// printMessage prints a message, coloring the lines of a diff: "-" marks the expected value, and "+" the actual one.
func (r *Report) printMessage(message string) {
	for line := range strings.Lines(text.Printable(strings.TrimRight(message, "\n"))) {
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

// printExcerpt prints the lines around a position in a file.
func (r *Report) printExcerpt(file string, line, column int) {
	var b bytes.Buffer
	style := r.Style
	if style.Width > 0 {
		style.Width = max(style.Width-len(indent), 1)
	}

	if data, err := os.ReadFile(file); err == nil { // an unreadable file gets no excerpt
		style.WriteExcerpt(&b, data, line, column)
	}
	for text := range strings.Lines(b.String()) {
		fmt.Fprint(r.Out, indent+text)
	}
}

// printLogLines prints log output. Gateway errors ([Line.Reason]) are shown only if the test or file has failed.
func (r *Report) printLogLines(all []Line, failed bool) {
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

// ErrNone means that no tests were found.
var ErrNone = errors.New("no tests were found")

// Line is console output from a module or test, or the reason why the gateway failed a request.
type Line struct {
	Source string // the name of the module that logged the line, if any
	Text   string
	Reason bool // a gateway error, not console output
}

// takeLoggedLines returns the lines that were logged since the last call.
func takeLoggedLines(logs *observer.ObservedLogs) (lines []Line) {
	for _, e := range logs.TakeAll() {
		// The name of a module's logger ends with the name of the module.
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
