package request

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
)

// The gRPC status codes that errors map to.
const (
	grpcUnknown           = 2
	grpcInvalidArgument   = 3
	grpcDeadlineExceeded  = 4
	grpcPermissionDenied  = 7
	grpcResourceExhausted = 8
	grpcUnimplemented     = 12
	grpcInternal          = 13
	grpcUnavailable       = 14
	grpcUnauthenticated   = 16
)

// problems has, for each status, everything that a client learns about an error. The actual reason goes only to the
// log, because it can name hosts and secrets.
var problems = map[int]struct {
	message string
	grpc    int
}{
	http.StatusBadRequest:            {"The request is not valid.", grpcInvalidArgument},
	http.StatusUnauthorized:          {"The request has no valid credentials.", grpcUnauthenticated},
	http.StatusForbidden:             {"The request is not allowed.", grpcPermissionDenied},
	http.StatusNotFound:              {"No route matches the request.", grpcUnimplemented},
	http.StatusMethodNotAllowed:      {"The method is not allowed for this path.", grpcUnimplemented},
	http.StatusRequestTimeout:        {"The request did not arrive in time.", grpcDeadlineExceeded},
	http.StatusRequestEntityTooLarge: {"The request body is too large.", grpcResourceExhausted},
	http.StatusUnsupportedMediaType:  {"The request body has an unsupported format.", grpcInvalidArgument},
	http.StatusTooManyRequests:       {"A rate limit has been reached.", grpcResourceExhausted},
	http.StatusInternalServerError:   {"The gateway failed to process the request.", grpcInternal},
	http.StatusNotImplemented:        {"The route is not implemented.", grpcUnimplemented},
	http.StatusBadGateway:            {"The upstream is unreachable or sent an invalid response.", grpcUnavailable},
	http.StatusServiceUnavailable:    {"The service is temporarily unavailable.", grpcUnavailable},
	http.StatusGatewayTimeout:        {"The upstream did not respond in time.", grpcDeadlineExceeded},
}

// PublicError is an error whose message a client may read.
type PublicError string

func (p PublicError) Error() string { return string(p) }

// WriteFormatted responds to an error through the policy that writes the errors of the route.
func (e *Extra) WriteFormatted(w http.ResponseWriter, r *http.Request, err error) {
	status := StatusOf(err)
	message := prepareProblem(w.Header(), status)
	if public, ok := errors.AsType[PublicError](err); ok {
		message = string(public)
	}
	e.WriteError(w, r, status, message)
}

// prepareProblem sets the headers of an error response, and returns the generic message for its status.
func prepareProblem(h http.Header, status int) string {
	for _, name := range [...]string{
		"Content-Length", "Content-Encoding", "Content-Range", "Etag", "Last-Modified", "Expires", "Cdn-Cache-Control",
	} {
		delete(h, name) // a step may have set it for the response that this error replaces
	}
	h.Set("Cache-Control", "no-store")
	return cmp.Or(problems[status].message, "The request failed.")
}

// WriteProblem responds with the problem details (RFC 9457) of an error status. A gRPC client gets a response with only
// trailers, whose HTTP status must be 200.
func WriteProblem(w http.ResponseWriter, r *http.Request, status int) {
	WriteProblemWith(w, r, status, "")
}

// WriteProblemWith is [WriteProblem] with a message in place of the generic one, unless it is "".
func WriteProblemWith(w http.ResponseWriter, r *http.Request, status int, publicMessage string) {
	h := w.Header()
	problem := problems[status]
	message := cmp.Or(publicMessage, prepareProblem(h, status))

	if protocol := grpcProtocol(r); protocol != "" {
		h.Set("Content-Type", protocol)
		h.Set("Grpc-Status", strconv.Itoa(cmp.Or(problem.grpc, grpcUnknown)))
		h.Set("Grpc-Message", message)
		if protocol != "application/grpc" && HasCORS(h) {
			// A browser would hide them from a page of another origin.
			h.Add("Access-Control-Expose-Headers", "Grpc-Status, Grpc-Message")
		}
		w.WriteHeader(http.StatusOK)
		return
	}

	Problem{Status: status, Title: cmp.Or(http.StatusText(status), "Error"), Message: message}.Write(w, r)
}

// Problem has the problem details (RFC 9457) of one of the gateway's own errors.
type Problem struct {
	Status  int    `json:"status"`
	Title   string `json:"title"`
	Message string `json:"message"`
	// Errors lists what is wrong with the request. It may be nil.
	Errors any `json:"errors,omitempty"`
}

// Write responds with p, and the ID of the request.
func (p Problem) Write(w http.ResponseWriter, r *http.Request) {
	// SDKs look for the message here. Stripe's ignores the status, and takes a body without this member for a success.
	type sdkError struct {
		Message string `json:"message"`
	}

	body, _ := json.Marshal(struct { // these types cannot fail
		Problem
		ID    string   `json:"id"`
		Error sdkError `json:"error"`
	}{Problem: p, ID: StateOf(r).Script.ID(), Error: sdkError{p.Message}})

	w.Header().Set("Content-Type", "application/problem+json")
	w.WriteHeader(p.Status)
	_, _ = w.Write(append(body, '\n')) // it fails only if the client has left
}

// grpcProtocol returns the media type of a gRPC or gRPC-Web request, without the format of its messages, or "".
func grpcProtocol(r *http.Request) string {
	media := r.Header.Get("Content-Type")
	if end := strings.IndexAny(media, "+; "); end >= 0 {
		media = media[:end]
	}

	media = strings.ToLower(media)
	switch media {
	case "application/grpc", "application/grpc-web", "application/grpc-web-text":
		if r.Method == http.MethodPost {
			return media
		}
	}
	return ""
}

// HasCORS reports whether a cors step has set a response's headers.
func HasCORS(h http.Header) bool {
	return h["Access-Control-Allow-Origin"] != nil || slices.Contains(h["Vary"], "Origin")
}
