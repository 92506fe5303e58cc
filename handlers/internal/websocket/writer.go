package websocket

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

const (
	extensionsHeader = "Sec-WebSocket-Extensions"
	protocolHeader   = "Sec-WebSocket-Protocol"
)

var (
	errNotOpen     = errors.New("the WebSocket handshake has not succeeded")
	errExtension   = errors.New("the upstream selected a WebSocket extension that was not offered")
	errNotUpgraded = errors.New("the upstream answered a WebSocket handshake as an ordinary request")
)

// writer is the response writer for a handshake. It must not get a ReadFrom that passes the filter by.
type writer struct {
	http.ResponseWriter
	session *session
	body    io.ReadCloser // of an extended CONNECT (HTTP/2 or HTTP/3); nil for HTTP/1.1

	status  int
	refusal error // why the response has been replaced with 502
}

// newWriter returns the writer for the request of s. For an extended CONNECT, it replaces the request's body.
func newWriter(w http.ResponseWriter, s *session) *writer {
	wrapped := &writer{ResponseWriter: w, session: s}
	if httpmsg.IsWebSocketConnect(s.request) {
		wrapped.body = s.request.Body
		s.request.Body = filteredBody{session: s}
	}
	return wrapped
}

// Unwrap is for [http.ResponseController].
func (w *writer) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// WriteHeader implements [http.ResponseWriter].
func (w *writer) WriteHeader(status int) {
	if w.status != 0 {
		return
	}
	if !httpwriter.IsFinalStatus(status) {
		w.ResponseWriter.WriteHeader(status)
		return
	}
	w.status = status

	isSuccess := status >= http.StatusOK && status < http.StatusMultipleChoices
	accepts := status == http.StatusSwitchingProtocols || (isSuccess && w.body != nil)
	switch {
	case accepts && headerValue(w.Header(), extensionsHeader) != "":
		w.refuse(errExtension)
	case accepts:
		w.accept()
	case isSuccess && !w.session.policy.AllowHTTP:
		w.refuse(errNotUpgraded)
	default:
		w.ResponseWriter.WriteHeader(status)
	}
}

// accept sends the header of a successful handshake. Over HTTP/1.1, the connection opens in Hijack.
func (w *writer) accept() {
	w.session.noteAccepted(headerValue(w.Header(), protocolHeader))
	w.ResponseWriter.WriteHeader(w.status)

	if w.body != nil {
		_ = http.NewResponseController(w.ResponseWriter).Flush() // an error resurfaces when the relay reads
		w.session.open(&stream{body: w.body, w: w.ResponseWriter}, nil)
	}
}

// refuse responds with 502 in place of the upstream's response.
func (w *writer) refuse(reason error) {
	w.refusal = reason
	w.session.state.Reason = reason.Error()

	clear(w.Header())
	w.Header().Set("Content-Length", "0")
	if w.body == nil {
		w.Header().Set("Connection", "close") // the discarded response may never end
	}
	w.ResponseWriter.WriteHeader(http.StatusBadGateway)
	_ = http.NewResponseController(w.ResponseWriter).Flush() // the client may have left
}

// Write implements [http.ResponseWriter].
func (w *writer) Write(p []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	if w.refusal != nil {
		return len(p), nil
	}
	if filter := w.session.filter.Load(); filter != nil {
		return filter.Write(p)
	}
	return w.ResponseWriter.Write(p)
}

// FlushError is for [http.ResponseController].
func (w *writer) FlushError() error {
	w.WriteHeader(http.StatusOK)
	if w.session.filter.Load() != nil { // the stream flushes each write
		return nil
	}
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Hijack implements [http.Hijacker].
func (w *writer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	if w.refusal != nil {
		return nil, nil, w.refusal
	}
	if w.status != http.StatusSwitchingProtocols {
		return nil, nil, errNotOpen
	}

	client, buffers, err := http.NewResponseController(w.ResponseWriter).Hijack()
	if err != nil {
		return nil, nil, err
	}
	_ = buffers.Flush() // an error resurfaces when the relay reads

	// A relay would forward frames that came with the handshake directly, so they move to the filter.
	var early []byte
	if n := buffers.Reader.Buffered(); n > 0 {
		buffered, _ := buffers.Peek(n) // it cannot fail for these bytes
		early = bytes.Clone(buffered)
	}

	// net/http keeps the buffers until the connection ends, so they are replaced in place, with the smallest ones.
	conn := &filteredConn{Conn: client, filter: w.session.open(client, early)}
	*buffers.Reader = *bufio.NewReaderSize(conn, 1)
	*buffers.Writer = *bufio.NewWriterSize(conn, 1)
	return conn, buffers, nil
}

// headerValue finds a header in any spelling, because Caddy writes those of WebSockets as RFC 6455 does.
func headerValue(header http.Header, name string) string {
	for key, values := range header {
		if strings.EqualFold(key, name) {
			return strings.Join(values, ", ")
		}
	}
	return ""
}
