package hook

import (
	"fmt"
	"io"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// MayUpgrade reports whether the running hook is requestHandler and the request is a WebSocket handshake. Only then may
// the script forward the handshake with fetch().
func (f *frame) MayUpgrade() bool {
	if f.hook != RequestHandler || f.background.onlyBackgroundRemains() {
		return false
	}
	r := f.scope.r
	return httpmsg.IsWebSocketConnect(r) ||
		(r.ProtoMajor == 1 && strings.EqualFold(r.Header.Get("Upgrade"), "websocket"))
}

// handshakeHeader converts the headers of an HTTP/2 or HTTP/3 WebSocket handshake (extended CONNECT) to those of an
// HTTP/1.1 Upgrade request. It does not modify h.
func handshakeHeader(h http.Header) http.Header {
	h = h.Clone()
	delete(h, ":protocol")
	h.Set("Upgrade", "websocket")
	h.Set("Sec-WebSocket-Key", fetch.NewWebSocketKey())
	return h
}

// tunnel completes the client's WebSocket handshake, and copies in both directions until one side closes.
func (s *Scope) tunnel(upstream io.ReadWriteCloser) error {
	defer upstream.Close() //nolint:errcheck // the tunnel has ended
	fromClient, toClient, err := s.acceptWebSocket()
	if err != nil {
		return fmt.Errorf("upgrade the connection: %w", err)
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		_, _ = io.Copy(upstream, fromClient) // on error, both peers see the connection end without a close frame
		_ = upstream.Close()
	}()

	_, _ = io.Copy(toClient, upstream)
	_ = fromClient.Close()
	_ = upstream.Close()
	<-done
	return nil
}

// acceptWebSocket accepts the client's WebSocket handshake, and returns a reader and a writer for the client's
// connection.
func (s *Scope) acceptWebSocket() (fromClient io.ReadCloser, toClient io.Writer, _ error) {
	h := s.w.Header()
	control := http.NewResponseController(s.w)

	if httpmsg.IsWebSocketConnect(s.r) { // HTTP/2 or HTTP/3
		h.Del("Sec-WebSocket-Accept")
		const unknownLength = -1
		s.writeHeaderWithLength(http.StatusOK, unknownLength)
		return s.r.Body, FlushingWriter{s.w}, control.Flush()
	}

	h.Set("Connection", "Upgrade")
	h.Set("Upgrade", "websocket")
	s.w.WriteHeader(http.StatusSwitchingProtocols)

	conn, buffered, err := control.Hijack()
	if err != nil {
		return nil, nil, err
	}
	_ = buffered.Flush() // a write error resurfaces when tunnel copies to conn
	return readerWithCloser{buffered.Reader, conn}, conn, nil
}
