package hook

import (
	"net/http"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// bufferedOutput is how many bytes of a response the server accepts without waiting for the client.
const bufferedOutput = 4 << 10

// ownWait pauses a hook's timeout while it waits for the client or the next handler.
var ownWait = &js.Wait{IsOwn: true} //nolint:gochecknoglobals // it never changes

// writeToClient writes a part of the response's body, while the hook's timeout pauses.
func (f *frame) writeToClient(data []byte) error {
	f.written += len(data)
	if f.written > bufferedOutput { // most responses are small, and their hooks need no clock
		f.beginWrite()
		defer f.endWrite()
	}

	_, err := f.scope.w.Write(data)
	return err
}

// flush sends the hook's buffered output to the client. It is called only when the hook is about to wait: flushing
// after every write would keep net/http from setting Content-Length on responses that are written all at once.
func (f *frame) flush() {
	if !f.scope.hasUnflushedWrites {
		return
	}
	f.scope.hasUnflushedWrites = false

	f.beginWrite()
	defer f.endWrite()
	_ = http.NewResponseController(f.scope.w).Flush() // flushing may be unsupported
}

// beginWrite notes that the hook may wait for the client to read, until endWrite is called.
func (f *frame) beginWrite() {
	if f.writeWait == nil {
		f.writeWait = &js.Wait{IsOwn: true, Cancel: f.abortWrite}
	}
	js.WaitsOf(f.vm).Begin(f.writeWait)
}

func (f *frame) endWrite() { js.WaitsOf(f.vm).End(f.writeWait) }

// abortWrite makes a blocked write fail. No context can do that.
func (f *frame) abortWrite(error) {
	past := time.Unix(1, 0)
	_ = httpwriter.ServerController(f.scope.w).SetWriteDeadline(past) // deadlines may be unsupported
}
