package llm

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// lingerTime is how long the rest of a response is read for its usage when nobody else wants it. A client that leaves
// at finish_reason has all the text, but the usage chunk is still to come.
const lingerTime = 2 * time.Second

// providerResponse reads the counts from the provider's response, before hooks can change or replace it.
type providerResponse struct {
	call    *call
	cancel  context.CancelCauseFunc
	lingers atomic.Bool // whether usage is expected soon

	mu     sync.Mutex // a hook may read the body on another goroutine
	body   io.ReadCloser
	meter  *meter       // nil without a response
	output bytes.Buffer // what the meter passes on
	err    error        // the error that has ended body, such as io.EOF
}

// detachContext returns a context that ends with that of the client, but lingerTime later if usage is expected. The
// caller must call release.
func (u *providerResponse) detachContext(client context.Context) (ctx context.Context, release func()) {
	ctx, u.cancel = context.WithCancelCause(context.WithoutCancel(client))
	stop := context.AfterFunc(client, func() {
		if u.lingers.Load() {
			select {
			case <-time.After(lingerTime):
			case <-ctx.Done():
			}
		}
		u.cancel(context.Cause(client))
	})
	return ctx, func() {
		stop()
		u.cancel(nil)
	}
}

// observe starts to meter a response of the provider. If it is successful, u takes the place of its body.
func (u *providerResponse) observe(res *http.Response) {
	u.meter = newMeter(&httpwriter.Recorder{Discard: httpwriter.Discard(res.Header), Body: &u.output}, u.call, nil)
	u.meter.BeforeHeader(res.StatusCode)
	if u.meter.reader == nil {
		return
	}

	if u.meter.filtersBody {
		res.ContentLength = -1
	}
	u.lingers.Store(u.meter.counts.awaitsUsage)
	u.body = res.Body
	res.Body = u
}

// Read implements [io.Reader].
func (u *providerResponse) Read(p []byte) (int, error) {
	u.mu.Lock()
	defer u.mu.Unlock()

	for u.output.Len() == 0 && u.err == nil && len(p) > 0 {
		n := u.receive(p)
		if !u.meter.filtersBody {
			return n, u.err
		}
	}

	if u.output.Len() == 0 {
		return 0, u.err
	}
	return u.output.Read(p)
}

// receive reads a part of the body into p, and counts it.
func (u *providerResponse) receive(p []byte) (n int) {
	n, u.err = u.body.Read(p)
	if err := u.meter.count(p[:n]); err != nil && u.meter.filtersBody {
		u.err = err
	}
	if u.err != nil {
		u.meter.end()
	}
	u.lingers.Store(u.meter.counts.awaitsUsage && u.err == nil)
	return n
}

// Close implements [io.Closer]. If usage is still expected, it first reads on for up to lingerTime.
func (u *providerResponse) Close() error {
	if u.lingers.Load() {
		defer time.AfterFunc(lingerTime, func() { u.cancel(nil) }).Stop()
		u.mu.Lock()
		for buffer := make([]byte, 4<<10); u.lingers.Load(); u.output.Reset() {
			u.receive(buffer)
		}
		u.mu.Unlock()
	}
	return u.body.Close()
}

// end stops reading, and returns the meter of the response, or nil.
func (u *providerResponse) end() *meter {
	u.cancel(nil)
	u.mu.Lock()
	defer u.mu.Unlock()

	u.lingers.Store(false)
	if u.meter != nil && u.err == nil {
		u.err = http.ErrBodyReadAfterClose
		u.meter.end()
	}
	return u.meter
}
