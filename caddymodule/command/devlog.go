package command

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
)

// screen serializes all terminal output.
type screen struct {
	out   io.Writer
	style codeframe.Style

	mu        sync.Mutex
	resources manifest.Resources // for locating errors
	failure   string             // the previous log entry if it was an error, or ""
}

func newScreen(out io.Writer) *screen { return &screen{out: out, style: styleOf(out)} }

func (s *screen) print(text string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintln(s.out, text)
}

// logOutput is the name of the log writer module that prints to the screen.
const logOutput = "dgate_dev"

// logWriter prints Caddy's JSON log in human-readable form.
type logWriter struct{ screen *screen }

// CaddyModule implements [caddy.Module].
func (w logWriter) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "caddy.logging.writers." + logOutput, New: func() caddy.Module { return &w }}
}

func (logWriter) String() string { return logOutput }

// WriterKey implements [caddy.WriterOpener].
func (logWriter) WriterKey() string { return logOutput }

// OpenWriter implements [caddy.WriterOpener].
func (w logWriter) OpenWriter() (io.WriteCloser, error) { return w, nil }

// Close implements [io.Closer].
func (logWriter) Close() error { return nil }

// entry holds the fields of a Caddy JSON log line that the development server displays or filters by.
type entry struct {
	Level    string  `json:"level"`
	Logger   string  `json:"logger"`
	Msg      string  `json:"msg"`
	Error    string  `json:"error"`
	Stack    string  `json:"stack"`
	Status   int     `json:"status"`
	Duration float64 `json:"duration"`
	Request  struct {
		Method string `json:"method"`
		URI    string `json:"uri"`
	} `json:"request"`
	DGate struct {
		Route    string `json:"route"`
		Service  string `json:"service"`
		Upstream string `json:"upstream"`
		Policy   string `json:"policy"`
		Reason   string `json:"reason"`
	} `json:"dgate"`
}

// Write handles one log line.
func (w logWriter) Write(line []byte) (int, error) {
	var e entry
	if err := json.Unmarshal(line, &e); err != nil {
		w.screen.print(strings.TrimRight(string(line), "\n"))
		return len(line), nil
	}
	w.screen.mu.Lock()
	defer w.screen.mu.Unlock()
	w.screen.entry(e)
	return len(line), nil
}

// entry prints a log entry if it is relevant to a module author. The caller holds mu.
func (s *screen) entry(e entry) {
	module, ofModule := strings.CutPrefix(e.Logger, "dgate.module.")
	text := e.Msg
	// the gateway has logged why a request failed
	if e.Error != "" && e.Logger == "http.handlers.dgate" && e.Status != 0 {
		text = e.Error
	} else if e.Error != "" {
		text += ": " + e.Error
	}
	before := s.failure
	s.failure = ""
	switch {
	case strings.HasPrefix(e.Logger, "http.log.access"):
		if strings.Contains(before, e.DGate.Reason) { // already printed above
			e.DGate.Reason = ""
		}
		s.request(e)
	case ofModule && e.Error == "":
		_, name, _ := strings.Cut(module, ".")
		s.console(e.Level, name, text)
	case e.Stack == "" && before != "" && strings.Contains(before, text): // the server repeats the module's error
	case e.Level == "error":
		s.problem("error", text, e.Stack)
		s.failure = text
	case ofModule: // such as a failure to which errorHandler has responded
		s.problem("warning", text, e.Stack)
	}
}

// problem prints an error or a warning with an excerpt of its source, and the stack of its exception.
func (s *screen) problem(level, message, stack string) {
	places := s.resources.Places()
	f := locatedError(message, places)
	f.Level = level
	if f.File == "" {
		f.File, f.Line = places.Named(message)
	}
	f.write(s.out, s.style)
	for line := range strings.Lines(stack) {
		fmt.Fprintln(s.out, "    "+s.style.Paint(codeframe.Gray, text.PrintableLine(strings.TrimSpace(line))))
	}
}

var levelColors = map[string]string{"debug": codeframe.Gray, "warn": codeframe.Yellow, "error": codeframe.Red}

// console prints a module's console output.
func (s *screen) console(level, name, text string) {
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if color := levelColors[level]; color != "" {
			line = s.style.Paint(color, line)
		}
		fmt.Fprintf(s.out, "  %s %s\n", s.style.Paint(codeframe.Gray, name+":"), line)
	}
}

// request prints an access log entry as one line: the status, method, URI, duration, and how the request was routed.
func (s *screen) request(e entry) {
	color := codeframe.Green
	switch {
	case e.Status >= http.StatusInternalServerError:
		color = codeframe.Red
	case e.Status >= http.StatusBadRequest:
		color = codeframe.Yellow
	}
	went := "no route"
	if e.Status == http.StatusMethodNotAllowed {
		went += " for this method"
	}
	if e.DGate.Route != "" {
		went = "route " + e.DGate.Route
	}
	if e.DGate.Upstream != "" {
		went += ", " + e.DGate.Service + " at " + e.DGate.Upstream
	}
	if e.DGate.Policy != "" {
		went += ", handled by " + e.DGate.Policy
	}
	if e.DGate.Reason != "" {
		went += ": " + text.Printable(e.DGate.Reason)
	}
	fmt.Fprintf(s.out, "%s %s %s %s\n", s.style.Paint(color, fmt.Sprint(e.Status)), e.Request.Method,
		text.PrintableLine(e.Request.URI),
		s.style.Paint(codeframe.Gray, fmt.Sprintf("%.1f ms, %s", e.Duration*1000, went)))
}

var (
	_ caddy.Module       = logWriter{}
	_ caddy.WriterOpener = logWriter{}
)
