package command

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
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
	lastError string             // the text of the previous log entry if it was an error, or ""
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

		ClientMessages   int64 `json:"client_messages"`
		UpstreamMessages int64 `json:"upstream_messages"`
		DroppedMessages  int64 `json:"dropped_messages"`
		CloseCode        int   `json:"close_code"`
	} `json:"dgate"`
}

// message returns the entry's message together with its error, if it has one.
func (e entry) message() string {
	switch {
	case e.Error == "":
		return e.Msg
	case e.Logger == "http.handlers.dgate" && e.Status != 0:
		return e.Error // the gateway has logged why a request failed
	default:
		return e.Msg + ": " + e.Error
	}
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
	w.screen.printEntry(e)
	return len(line), nil
}

// printEntry prints a log entry if it is relevant to a module author: a request, a module's console output, or an
// error. It leaves out text that the previous entry has already shown. The caller holds mu.
func (s *screen) printEntry(e entry) {
	previousError := s.lastError
	s.lastError = ""

	if strings.HasPrefix(e.Logger, "http.log.access") {
		if strings.Contains(previousError, e.DGate.Reason) { // the preceding error has already shown the reason
			e.DGate.Reason = ""
		}
		s.printRequest(e)
		return
	}

	message := e.message()
	module, isFromModule := strings.CutPrefix(e.Logger, "dgate.module.")
	if isFromModule && e.Error == "" {
		_, name, _ := strings.Cut(module, ".") // the logger's name is namespace.module
		s.printConsole(e.Level, name, message)
		return
	}

	repeatsError := e.Stack == "" && previousError != "" && strings.Contains(previousError, message)
	if repeatsError {
		return
	}
	if e.Level == "error" {
		s.printProblem("error", message, e.Stack)
		s.lastError = message
	} else if isFromModule { // a module failed, but not fatally: for example, its errorHandler hook has responded
		s.printProblem("warning", message, e.Stack)
	}
}

// printProblem prints an error or a warning with an excerpt of its source, and the stack of its exception.
func (s *screen) printProblem(level, message, stack string) {
	places := s.resources.Places()
	problem := errorAtCodePosition(message, places)
	problem.Level = level
	// The message has no position in code, so look for a resource that it names.
	if problem.File == "" {
		problem.File, problem.Line = places.OfNamedResource(message)
	}

	problem.writeWithExcerpt(s.out, s.style)
	for line := range strings.Lines(stack) {
		fmt.Fprintln(s.out, "    "+s.style.Paint(codeframe.Gray, text.PrintableLine(strings.TrimSpace(line))))
	}
}

var levelColors = map[string]string{"debug": codeframe.Gray, "warn": codeframe.Yellow, "error": codeframe.Red}

// printConsole prints a module's console output.
func (s *screen) printConsole(level, name, text string) {
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if color := levelColors[level]; color != "" {
			line = s.style.Paint(color, line)
		}
		fmt.Fprintf(s.out, "  %s %s\n", s.style.Paint(codeframe.Gray, name+":"), line)
	}
}

// printRequest prints an access log entry as one line: the status, method, URI, duration, and how the request was
// routed.
func (s *screen) printRequest(e entry) {
	color := codeframe.Green
	switch {
	case e.Status >= http.StatusInternalServerError:
		color = codeframe.Red
	case e.Status >= http.StatusBadRequest:
		color = codeframe.Yellow
	}

	status := s.style.Paint(color, fmt.Sprint(e.Status))
	milliseconds := e.Duration * 1000 // Caddy logs seconds
	details := s.style.Paint(codeframe.Gray, fmt.Sprintf("%.1f ms, %s", milliseconds, e.routing()))
	fmt.Fprintf(s.out, "%s %s %s %s\n", status, e.Request.Method, text.PrintableLine(e.Request.URI), details)
}

// routing describes how the request of an access log entry was routed.
func (e entry) routing() string {
	routing := "no route"
	if e.Status == http.StatusMethodNotAllowed {
		routing += " for this method"
	}
	if e.DGate.Route != "" {
		routing = "route " + e.DGate.Route
	}
	if e.DGate.Upstream != "" {
		routing += ", " + e.DGate.Service + " at " + e.DGate.Upstream
	}
	if e.DGate.Policy != "" {
		routing += ", handled by " + e.DGate.Policy
	}
	if e.DGate.CloseCode != 0 {
		socket := tail.WebSocket{
			ClientMessages:   e.DGate.ClientMessages,
			UpstreamMessages: e.DGate.UpstreamMessages,
			Dropped:          e.DGate.DroppedMessages,
			CloseCode:        e.DGate.CloseCode,
		}
		routing += ", " + socket.String()
	}
	if e.DGate.Reason != "" {
		routing += ": " + text.Printable(e.DGate.Reason)
	}
	return routing
}

var (
	_ caddy.Module       = logWriter{}
	_ caddy.WriterOpener = logWriter{}
)
