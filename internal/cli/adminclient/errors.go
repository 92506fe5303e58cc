package adminclient

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ErrRedirect is the error of a call that the server redirects if the client does not follow redirects.
var ErrRedirect = errors.New("redirect from server; retry with the --follow flag")

// Error is an error response of the server.
type Error struct {
	// Status is the HTTP status.
	Status int
	// Code is the server's classification. It is empty if the response is not from DGate.
	Code resource.Code
	// Cause narrows down the code. It is empty for most errors.
	Cause resource.Cause
	// Message is the server's text, which may be empty.
	Message string
	// Fields are the validation errors.
	Fields []*resource.FieldError

	problems []resource.Problem // the parts of Message, if the server lists them
	hint     string             // advice that the client adds, if any
}

// Error implements error, with the wording of the original CLI.
func (e *Error) Error() string {
	text := fmt.Sprintf("%d error from server", e.Status)
	if e.Message != "" {
		text += ": " + e.Message
	}
	if e.hint != "" {
		text += "; " + e.hint
	}
	return text
}

// ErrorCode implements the interface that [resource.CodeOf] looks for.
func (e *Error) ErrorCode() resource.Code { return e.Code }

// ListProblems implements [resource.ProblemLister].
func (e *Error) ListProblems() []resource.Problem { return e.problems }

// CauseOf returns the cause of an error response, or "" if err has none.
func CauseOf(err error) resource.Cause {
	if response, ok := errors.AsType[*Error](err); ok {
		return response.Cause
	}
	return ""
}

// markNotDGate records that the error did not come from DGate. Only 404 and 405 suggest a wrong address: other statuses
// may come from a proxy in front of DGate that wants credentials or cannot reach it.
func (e *Error) markNotDGate(target *url.URL) {
	e.Code = ""
	e.Cause = ""
	e.Fields = nil
	e.problems = nil
	if e.Status == http.StatusNotFound || e.Status == http.StatusMethodNotAllowed {
		e.hint = notDGateMessage(target)
	}
}

// notDGateMessage returns the message that the server at target is not DGate. It omits the query, which may have a
// secret.
func notDGateMessage(target *url.URL) string {
	shown := *target
	shown.RawQuery = ""
	return fmt.Sprintf("unexpected response from %s; is --admin right?", text.Printable(shown.Redacted()))
}

// maxPlainError is the longest first line of a plain-text error that is shown.
const maxPlainError = 200

// parseError converts a response with an error status to an [Error]. The body may be JSON or plain text.
func parseError(status int, contentType string, body []byte) *Error {
	var decoded struct {
		Error    string                 `json:"error"`
		Errors   []string               `json:"errors"`
		Code     resource.Code          `json:"code"`
		Cause    resource.Cause         `json:"cause"`
		Fields   []*resource.FieldError `json:"fields"`
		Problems []adminapi.Problem     `json:"problems"`
	}

	if json.Unmarshal(body, &decoded) != nil {
		// The body is not JSON. Its first line is shown only if it is short plain text that says more than the status.
		e := &Error{Status: status}
		line, _, _ := strings.Cut(strings.TrimSpace(string(body)), "\n")
		if strings.HasPrefix(contentType, "text/plain") && len(line) <= maxPlainError && utf8.ValidString(line) {
			e.Message = text.Printable(line)
		}
		if e.Message == http.StatusText(status) {
			e.Message = ""
		}
		return e
	}

	decoded.Error = cmp.Or(decoded.Error, strings.Join(decoded.Errors, "; "))
	return &Error{
		Status:   status,
		Code:     decoded.Code,
		Cause:    decoded.Cause,
		Message:  text.Printable(decoded.Error),
		Fields:   decoded.Fields,
		problems: printableProblems(decoded.Problems),
	}
}

// printableProblems converts the problems in a response, and makes their texts safe for a terminal.
func printableProblems(sent []adminapi.Problem) []resource.Problem {
	var problems []resource.Problem
	for _, p := range sent {
		problems = append(problems, resource.Problem{
			Resource: resource.Key(p.Resource),
			Text:     text.Printable(p.Text),
			Missing:  resource.Key(p.Missing),
		})
	}
	return problems
}

var (
	_ resource.Coder         = (*Error)(nil)
	_ resource.ProblemLister = (*Error)(nil)
)
