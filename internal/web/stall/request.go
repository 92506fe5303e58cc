package stall

import (
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// Request is a response writer that notes how long the bodies of its request have waited.
type Request struct {
	http.ResponseWriter
	client *requestClient
}

type requestKey struct{}

// NeedsWatch reports whether a request can stall without its connection showing that.
func NeedsWatch(r *http.Request) bool { return r.ProtoMajor > 1 || r.ContentLength != 0 }

// WatchRequest lets a signal end a request, and changes r in place. The caller must serve r with the returned writer,
// and call [Request.Finish] before its handler returns.
func WatchRequest(signal *memory.Signal, w http.ResponseWriter, r *http.Request) *Request {
	client := new(requestClient)
	ctx := context.WithValue(r.Context(), requestKey{}, client)

	if conn := connectionOf(r); conn != nil && r.ProtoMajor == 1 {
		client.end = conn.End
	} else {
		var cancel context.CancelFunc
		ctx, cancel = context.WithCancel(ctx) // the server releases it, by canceling its parent
		client.end = func() {
			interrupt(w) // first, or the client could get the response to a canceled request
			cancel()
		}
	}
	*r = *r.WithContext(ctx)

	if r.ContentLength != 0 && r.Body != nil {
		r.Body = newUpload(r, &client.upload)
	}

	signal.AddClient(client)
	return &Request{ResponseWriter: w, client: client}
}

// interrupt makes the pending reads and writes of a request fail.
func interrupt(w http.ResponseWriter) {
	past := time.Unix(1, 0)
	controller := httpwriter.ServerController(w)
	_ = controller.SetReadDeadline(past) // every server of Caddy supports both
	_ = controller.SetWriteDeadline(past)
}

// Write implements [http.ResponseWriter]. It writes in parts, so that a slow client's progress shows.
func (w *Request) Write(p []byte) (written int, _ error) {
	const partSize = 64 << 10
	defer w.client.response.set(false)

	for {
		w.client.response.set(true)
		n, err := w.ResponseWriter.Write(p[written:min(written+partSize, len(p))])
		written += n
		if err != nil || written == len(p) {
			return written, err
		}
	}
}

// FlushError supports [http.ResponseController].
func (w *Request) FlushError() error {
	w.client.response.set(true)
	defer w.client.response.set(false)
	return http.NewResponseController(w.ResponseWriter).Flush()
}

// Unwrap supports [http.ResponseController].
func (w *Request) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// Finish ends the watch.
func (w *Request) Finish() {
	w.client.mu.Lock()
	defer w.client.mu.Unlock()
	w.client.end = nil
}

// requestClient is the [memory.Client] for a request. The signal keeps it for a while, so it lets go of the request.
type requestClient struct {
	upload, response wait
	wasEnded         atomic.Bool

	mu  sync.Mutex
	end func() // nil once the request has ended
}

// Stall implements [memory.Client].
func (c *requestClient) Stall() time.Duration { return max(c.upload.duration(), c.response.duration()) }

// End implements [memory.Client].
func (c *requestClient) End() {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.end != nil {
		c.wasEnded.Store(true)
		c.end()
		c.end = nil
	}
}

// HasEnded implements [memory.Client].
func (c *requestClient) HasEnded() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.end == nil
}

// upload is a request body that can stall in two ways. During a read, it waits for the client, and what has been read
// may be kept. Between two reads, it waits for the upstream or a hook, and the server buffers what arrives.
type upload struct {
	io.ReadCloser
	wait     *wait
	mayPause bool // it may be a stream, such as that of gRPC, which holds nothing while it is quiet
	isLarge  bool
}

func newUpload(r *http.Request, w *wait) *upload {
	hasLength := r.ContentLength > 0
	u := &upload{
		ReadCloser: r.Body,
		wait:       w,
		mayPause:   !hasLength && r.ProtoMajor > 1,
		isLarge:    !hasLength || r.ContentLength > memory.SmallBody,
	}
	w.set(u.isLarge && !u.mayPause) // in HTTP/3, a request without a body has no length either
	return u
}

// Read implements [io.Reader].
func (u *upload) Read(p []byte) (int, error) {
	u.wait.set(!u.mayPause)
	n, err := u.ReadCloser.Read(p)
	u.wait.set(u.isLarge && err == nil)
	return n, err
}

// epoch lets a wait store a monotonic time as one number.
var epoch = time.Now().Add(-time.Nanosecond) //nolint:gochecknoglobals // a constant

// wait is the time for which one direction of a request has not moved.
type wait struct {
	began atomic.Int64 // since epoch; 0 while nothing waits
}

// set ends the current wait, and begins another if isWaiting is true.
func (w *wait) set(isWaiting bool) {
	var began time.Duration
	if isWaiting {
		began = time.Since(epoch)
	}
	w.began.Store(int64(began))
}

func (w *wait) duration() time.Duration {
	began := time.Duration(w.began.Load())
	if began == 0 {
		return 0
	}
	return time.Since(epoch) - began
}
