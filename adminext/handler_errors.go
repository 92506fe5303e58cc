package adminext

import (
	"errors"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/batch"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// statusByCode maps error codes to HTTP statuses. Conflict and InUse are 400, as in the original DGate.
var statusByCode = map[resource.Code]int{
	resource.BadRequest:         http.StatusBadRequest,
	resource.ValidationFailed:   http.StatusBadRequest,
	resource.NotFound:           http.StatusNotFound,
	resource.MethodNotAllowed:   http.StatusMethodNotAllowed,
	resource.Conflict:           http.StatusBadRequest,
	resource.InUse:              http.StatusBadRequest,
	resource.PreconditionFailed: http.StatusPreconditionFailed,
	resource.TooLarge:           http.StatusRequestEntityTooLarge,
	resource.Unauthorized:       http.StatusUnauthorized,
	resource.NoLeader:           http.StatusServiceUnavailable,
	resource.Overloaded:         http.StatusServiceUnavailable,
	resource.OutcomeUnknown:     http.StatusGatewayTimeout,
	resource.IndexTimeout:       http.StatusGatewayTimeout,
	resource.Internal:           http.StatusInternalServerError,
}

// retryAfterSeconds is the Retry-After value for retryable errors, in seconds.
const retryAfterSeconds = "1"

// statusError is an error with an explicit HTTP status, which overrides the default status for its code. Its message is
// shown to clients even if the error is internal.
type statusError struct {
	status int
	err    error
}

func (e *statusError) Error() string { return e.err.Error() }
func (e *statusError) Unwrap() error { return e.err }

// errorWithStatus returns an error with an explicit HTTP status.
func errorWithStatus(status int, code resource.Code, format string, args ...any) error {
	return &statusError{status, resource.Errorf(code, format, args...)}
}

// transactionError is the rejection of a list of operations. Only its response lists the problems, because the
// endpoints for single resources respond like the original DGate.
type transactionError struct{ err error }

// newTransactionError returns the error for rejected changes, with field paths that begin with their operations.
func newTransactionError(err error, changes []change.Change) error {
	return &transactionError{batch.AddOperationIndexes(err, changes)}
}

func (e *transactionError) Error() string { return e.err.Error() }
func (e *transactionError) Unwrap() error { return e.err }

type errorBody struct {
	Error    string                 `json:"error"`
	Status   int                    `json:"status"`
	Code     resource.Code          `json:"code"`
	Cause    resource.Cause         `json:"cause,omitempty"`
	Fields   []*resource.FieldError `json:"fields,omitempty"`
	Problems []adminapi.Problem     `json:"problems,omitempty"`
	Logout   string                 `json:"logout,omitempty"`
}

// loginError rejects a user of dgate_oidc. It has the logout path, because such a user cannot ask for it otherwise.
type loginError struct {
	err    error
	logout string
}

func (e *loginError) Error() string { return e.err.Error() }
func (e *loginError) Unwrap() error { return e.err }

// errorReply converts err to a JSON error response. It is the only place where errors are mapped to HTTP statuses. If
// the result internal is true, the response hides the error's message, so the caller must log err.
func errorReply(err error) (rep *reply, internal bool) {
	if errors.Is(err, state.ErrClosed) && resource.CodeOf(err) == resource.Internal {
		err = resource.Errorf(
			resource.OutcomeUnknown, "the node is shutting down; ask another node whether a change has been applied",
		)
	}

	code := resource.CodeOf(err)
	body := errorBody{Error: err.Error(), Status: statusByCode[code], Code: code, Fields: resource.FieldErrors(err)}
	if coded, ok := errors.AsType[*resource.Error](err); ok {
		body.Cause = coded.Cause
	}
	if _, ok := errors.AsType[*transactionError](err); ok {
		body.Problems = adminapi.ProblemsOf(err)
	}
	if login, ok := errors.AsType[*loginError](err); ok {
		body.Logout = login.logout
	}
	if body.Status == 0 { // the code is not in statusByCode
		body.Status = http.StatusInternalServerError
		body.Code = resource.Internal
	}

	if explicit, ok := errors.AsType[*statusError](err); ok {
		body.Status = explicit.status
	} else if body.Code == resource.Internal {
		internal = true
		body.Error = "internal error; see the server log"
		body.Fields = nil
		body.Problems = nil
	}

	rep = jsonReply(body.Status, body)
	rep.body = append(rep.body, '\n') // the original DGate ended errors with a newline
	if code == resource.NoLeader || code == resource.Overloaded {
		rep.header.Set("Retry-After", retryAfterSeconds)
	}
	if body.Status == http.StatusUnauthorized {
		rep.header.Set("WWW-Authenticate", `Bearer realm="DGate admin API"`)
	}
	if method, ok := errors.AsType[*methodError](err); ok {
		rep.header.Set("Allow", method.allow)
	}
	return rep, internal
}

// methodError rejects a method that the path does not support.
type methodError struct{ allow string }

func (e *methodError) Error() string { return "method not allowed; this path supports " + e.allow }

// ErrorCode implements the interface that [resource.CodeOf] looks for.
func (e *methodError) ErrorCode() resource.Code { return resource.MethodNotAllowed }

func pageNotFound() error { return resource.Errorf(resource.NotFound, "page not found") }

func notFound(kind *resource.Kind) error {
	return resource.Errorf(resource.NotFound, "%s not found", kind.Name)
}

var _ resource.Coder = (*methodError)(nil)
