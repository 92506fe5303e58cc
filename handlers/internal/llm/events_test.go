package llm

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// largeEventStream returns a response with a large event, which has the usage, and then a small one.
func largeEventStream() *http.Response {
	body := `data: {"choices":[{"delta":{"content":"` + strings.Repeat("text ", 200_000) + `"}}],` +
		`"usage":{"prompt_tokens":3,"completion_tokens":5}}` + "\n\ndata: [DONE]\n\n"
	return &http.Response{
		StatusCode: http.StatusOK,
		Header:     http.Header{"Content-Type": {eventStream}},
		Body:       io.NopCloser(strings.NewReader(body)),
	}
}

// newCriticalNode returns a signal that has memory for one request's large body at a time.
func newCriticalNode(t *testing.T) *memory.Signal {
	const limit, used = 10 << 20, 9_900 << 10
	measure := func() memory.Heap { return memory.Heap{Used: used, WithGarbage: used, Occupied: used} }
	signal := memory.NewSignal(measure, func() {})
	signal.SetLimit(limit)
	t.Cleanup(func() { signal.SetLimit(0) })
	return signal
}

// newClaimingProvider returns the reader of a stream whose large events are claimed from signal.
func newClaimingProvider(client context.Context, signal *memory.Signal) *providerResponse {
	provider := &providerResponse{call: &call{wantsStream: true, hideUsage: true}}
	provider.claimLargeEvents(client, new(request.State))
	provider.call.eventClaims.Signal = signal
	return provider
}

// However the wait ends, the provider's counts are read.
func TestLargeEventWaitsForMemory(t *testing.T) {
	for _, end := range []string{"memory is free", "the client leaves", "a hook drops the body"} {
		t.Run(end, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				signal := newCriticalNode(t)
				other := &memory.Claim{Signal: signal, Lifetime: t.Context()}
				if err := other.Grow(t.Context(), 1<<20, 0); err != nil {
					t.Fatal(err)
				}

				client, leave := context.WithCancel(t.Context())
				defer leave()
				provider := newClaimingProvider(client, signal)
				res := largeEventStream()
				provider.meterResponse(res)

				done := make(chan struct{})
				go func() {
					defer close(done)
					_, _ = io.Copy(io.Discard, res.Body)
				}()
				select {
				case <-done:
					t.Fatal("the stream has ended, want it to wait for memory")
				case <-time.After(2 * memory.MaxWait): // the clock is fake
				}

				switch end {
				case "memory is free":
					other.Release()
				case "the client leaves":
					leave()
				default:
					_ = res.Body.Close()
				}
				<-done

				if got, want := provider.meter.counts.tokenCounts, (tokenCounts{input: 3, output: 5}); got != want {
					t.Errorf("counted %+v, want %+v", got, want)
				}
			})
		})
	}
}

func TestLargeEventReturnsItsMemory(t *testing.T) {
	signal := newCriticalNode(t)
	provider := newClaimingProvider(t.Context(), signal)
	res := largeEventStream()
	res.Body = io.NopCloser(io.MultiReader(res.Body, strings.NewReader(": a later write\n\n")))
	provider.meterResponse(res)
	_, _ = io.Copy(io.Discard, res.Body)

	if got := provider.output.Cap(); got > memory.SmallBody {
		t.Errorf("the stream keeps a buffer of %d bytes, want at most %d", got, memory.SmallBody)
	}
	other := &memory.Claim{Signal: signal, Lifetime: t.Context()}
	if err := other.Grow(t.Context(), 1<<20, 0); err != nil {
		t.Errorf("another request got the error %v, want the memory", err)
	}
}
