package llm

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// lingerTime is how long the rest of a response is read for its usage (its token counts) when nobody else wants it. A
// client that leaves at finish_reason has all the text, but the usage chunk is still to come.
const lingerTime = 2 * time.Second

// providerResponse reads the token counts from the provider's response, before hooks can change or replace it.
type providerResponse struct {
	call         *call
	cancel       context.CancelCauseFunc
	cancelClaims context.CancelFunc // nil unless large events are claimed
	expectsUsage atomic.Bool        // whether usage is expected soon

	mu     sync.Mutex // a hook may read the body on another goroutine
	body   io.ReadCloser
	meter  *meter       // nil without a response
	output bytes.Buffer // what the meter passes on
	err    error        // the error that has ended body, such as io.EOF
}

// detachContext returns a context that ends with that of the client, but lingerTime later if usage is expected. The
// caller must call release.
func (pr *providerResponse) detachContext(client context.Context) (ctx context.Context, release func()) {
	ctx, pr.cancel = context.WithCancelCause(context.WithoutCancel(client))
	stop := context.AfterFunc(client, func() {
		if pr.expectsUsage.Load() {
			select {
			case <-time.After(lingerTime):
			case <-ctx.Done():
			}
		}
		pr.cancel(context.Cause(client))
	})
	return ctx, func() {
		stop()
		pr.cancel(nil)
	}
}

// claimLargeEvents makes the large events of the response wait for the node's memory, until the client leaves or
// the response is closed.
func (pr *providerResponse) claimLargeEvents(client context.Context, state *request.State) {
	lifetime, cancel := context.WithCancel(client)
	pr.call.eventClaims = state.NewClaim(lifetime, "llm")
	pr.cancelClaims = cancel
}

// endClaims ends a wait for memory, which holds pr.mu and could make the usage arrive too late.
func (pr *providerResponse) endClaims() {
	if pr.cancelClaims != nil {
		pr.cancelClaims()
	}
}

// meterResponse starts to count the tokens of a response from the provider. If the response is a success, pr takes the
// place of its body.
func (pr *providerResponse) meterResponse(res *http.Response) {
	// This is the first meter of the response, so it needs no meteredElsewhere.
	pr.meter = newMeter(&httpwriter.Recorder{Discard: httpwriter.Discard(res.Header), Body: &pr.output}, pr.call, nil)
	pr.meter.BeforeHeader(res.StatusCode)
	if pr.meter.countsReader == nil {
		return
	}

	if pr.meter.filtersBody {
		res.ContentLength = -1 // unknown, because events may be dropped
	}
	pr.expectsUsage.Store(pr.meter.counts.awaitsUsage)
	pr.body = res.Body
	res.Body = pr
}

// Read implements [io.Reader]. It returns the body unchanged, or, if the meter filters the body, what the meter passes
// on.
func (pr *providerResponse) Read(p []byte) (int, error) {
	pr.mu.Lock()
	defer pr.mu.Unlock()

	for pr.output.Len() == 0 && pr.err == nil && len(p) > 0 {
		n := pr.readAndCount(p)
		if !pr.meter.filtersBody {
			return n, pr.err
		}
	}

	if pr.output.Len() == 0 {
		return 0, pr.err
	}

	n, err := pr.output.Read(p)
	if pr.output.Len() == 0 && pr.output.Cap() > memory.SmallBody { // release a buffer that a large event has grown
		pr.output = bytes.Buffer{}
	}
	return n, err
}

// readAndCount reads a part of the body into p, and counts it.
func (pr *providerResponse) readAndCount(p []byte) (n int) {
	n, pr.err = pr.body.Read(p)
	if err := pr.meter.count(p[:n]); err != nil && pr.meter.filtersBody {
		pr.err = err
	}
	if pr.err != nil {
		pr.meter.end()
	}
	pr.expectsUsage.Store(pr.meter.counts.awaitsUsage && pr.err == nil)
	return n
}

// Close implements [io.Closer]. If usage is still expected, it first reads on for up to lingerTime.
func (pr *providerResponse) Close() error {
	pr.endClaims()
	if pr.expectsUsage.Load() {
		defer time.AfterFunc(lingerTime, func() { pr.cancel(nil) }).Stop()
		pr.mu.Lock()
		buffer := make([]byte, 4<<10)
		for pr.expectsUsage.Load() {
			pr.readAndCount(buffer)
			pr.output.Reset()
		}
		pr.mu.Unlock()
	}
	return pr.body.Close()
}

// end stops reading, and returns the meter of the response, or nil.
func (pr *providerResponse) end() *meter {
	pr.cancel(nil)
	pr.endClaims()
	pr.mu.Lock()
	defer pr.mu.Unlock()

	pr.expectsUsage.Store(false)
	if pr.meter != nil && pr.err == nil {
		pr.err = http.ErrBodyReadAfterClose
		pr.meter.end()
	}
	return pr.meter
}
