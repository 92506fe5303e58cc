package streamwatch

import (
	"net/http"
	"slices"
	"strings"
)

const eventStream = "text/event-stream"

// opensStream reports whether a request is a stream whatever its response: a tunnel of HTTP/2 or HTTP/3, such as a
// WebSocket, a WebSocket of HTTP/1.1, or a gRPC call.
func opensStream(r *http.Request) bool {
	return r.Method == http.MethodConnect ||
		hasPrefix(r.Header["Upgrade"], "websocket") ||
		hasPrefix(r.Header["Content-Type"], "application/grpc")
}

// mayOpenStream reports whether a request asks for a stream, but may get an ordinary response. Some clients offer an
// upgrade to h2c or TLS with every request.
func mayOpenStream(r *http.Request) bool {
	acceptsEvents := func(value string) bool { return strings.Contains(value, eventStream) }
	return r.Header["Upgrade"] != nil || slices.ContainsFunc(r.Header["Accept"], acceptsEvents)
}

// hasEndlessType reports whether a response is an event stream, a camera's feed, or a stream of the Connect protocol.
func hasEndlessType(header http.Header) bool {
	contentType := header["Content-Type"]
	return hasPrefix(contentType, eventStream) ||
		hasPrefix(contentType, "multipart/x-mixed-replace") ||
		hasPrefix(contentType, "application/connect+")
}

// hasPrefix reports whether the first value of a header begins with prefix, in any case.
func hasPrefix(values []string, prefix string) bool {
	return len(values) > 0 && len(values[0]) >= len(prefix) && strings.EqualFold(values[0][:len(prefix)], prefix)
}
