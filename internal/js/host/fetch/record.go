package fetch

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Call is one fetch of a script, including the redirects that it follows.
type Call struct {
	Request  *http.Request
	Service  string        // the service that gets the request, or ""
	Path     string        // escaped, and without the base path of the service
	Redirect string        // the option redirect of fetch
	Timeout  time.Duration // the option timeout of fetch, or 0
	// ToOwnService is set if Service is that of the hook's route, whose settings may then apply to the request.
	ToOwnService bool
}

// A Recorder observes the calls of a live request, so that a rehearsal can replay it.
type Recorder interface {
	// Record is called in the order of a script's calls, and must not block or change the request. The result, unless
	// it is nil, gets the outcome on another goroutine, and may wrap the body of the response.
	Record(call Call) (done func(*http.Response, error))
}

// A Player responds to the calls of a replayed request, which are not sent.
type Player interface {
	// Play is called in the order of a script's calls, and must not block. respond may block, unless isReady is set.
	Play(call Call) (respond func() (*http.Response, error), isReady bool)
}

// ErrNotRecorded is the error of a [Player] that has no response for a call.
var ErrNotRecorded = errors.New("a rehearsal sends no requests")

// rehearsalKey is the context key of both a [Recorder] and a [Player], so that other requests need only one lookup.
type rehearsalKey struct{}

// WithRecorder returns a context for the hooks whose calls r records.
func WithRecorder(ctx context.Context, r Recorder) context.Context {
	return context.WithValue(ctx, rehearsalKey{}, r)
}

// WithPlayer returns a context for the hooks whose calls p responds to.
func WithPlayer(ctx context.Context, p Player) context.Context {
	return context.WithValue(ctx, rehearsalKey{}, p)
}

// describeCall returns the call that sends r, which was built from req. destination may be nil.
func (x *exchange) describeCall(r *http.Request, req *Request, destination *service) Call {
	call := Call{
		Request:      r,
		Service:      serviceNameOf(r),
		Path:         r.URL.EscapedPath(),
		Redirect:     req.redirect,
		Timeout:      req.timeout,
		ToOwnService: x.header.IsOwn,
	}
	if destination != nil {
		call.Path = strings.TrimPrefix(call.Path, destination.base.EscapedPath())
	}
	return call
}

// play is [exchange.start] for a replayed request.
func (x *exchange) play(vm *js.VM, vmClasses *classes, player Player, call Call) goja.Value {
	respond, isReady := player.Play(call) //nolint:bodyclose // exchange.end closes the body

	// toResponse runs on the VM's event loop.
	toResponse := func(vm *js.VM, result playedCall) goja.Value {
		if errors.Is(result.err, ErrNotRecorded) {
			js.DiscardAfterUse(vm) // a fallback in a variable of the module would falsify later replays
		}
		if x.abortReason != nil {
			x.end()
			panic(x.abortReason)
		}
		if result.err != nil {
			x.end()
			vm.Throw(result.err)
		}

		x.resp = result.resp
		x.redirected = x.resp.Request.URL != call.Request.URL
		return vmClasses.newResponse(x)
	}

	await := func() (result playedCall) {
		result.resp, result.err = respond() //nolint:bodyclose // exchange.end closes the body
		return result
	}

	// Without goroutines, parallel calls complete in the same order in every replay.
	if isReady {
		return native.ResultAsPromise(vm, func() goja.Value { return toResponse(vm, await()) })
	}

	promise, reject := js.Cancelable(vm, func(context.Context) (playedCall, error) { return await(), nil }, toResponse)
	x.rejectFetch = reject
	return promise
}

// playedCall is the outcome of a call in a replay.
type playedCall struct {
	resp *http.Response
	err  error
}
