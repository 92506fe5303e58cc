package upstream

import (
	"context"
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Reply is what has come of one attempt.
type Reply struct {
	Service *resource.Service
	// URLIndex is the position in the service's urls, or -1 if no upstream was available or a script has chosen
	// another.
	URLIndex int
	// Status is that of the response, or its equivalent for a gRPC status. It is 502 if there is no response.
	Status int
	// CalledByName is set if a script has named the service. Unlike a reference, that does not prevent its deletion.
	CalledByName bool
}

// A Witness learns of every attempt that a request causes, including those of its modules and mirrors. It may be called
// concurrently, and after the request has ended.
type Witness func(Reply)

type witnessKey struct{}

// WithWitness returns a context whose attempts are reported to w, while [Pools.EnableWitnesses] allows that.
func WithWitness(ctx context.Context, w Witness) context.Context {
	return context.WithValue(ctx, witnessKey{}, w)
}

// EnableWitnesses says whether requests may have a [Witness]. If not, no attempt searches its context for one.
func (ps *Pools) EnableWitnesses(enabled bool) { ps.hasWitnesses.Store(enabled) }

// WitnessMissingService reports a call to a service that does not exist as a failed attempt, because the module may
// catch the error.
func WitnessMissingService(ctx context.Context, namespace, name string) {
	if witness, ok := ctx.Value(witnessKey{}).(Witness); ok {
		service := &resource.Service{Namespace: namespace, Name: name}
		witness(Reply{Service: service, URLIndex: -1, Status: http.StatusBadGateway, CalledByName: true})
	}
}

// witnessAttempt reports the current attempt, whose response may be nil. It does not wait for the body, which a module
// may never read, and which may be an endless stream.
func (x *Exchange) witnessAttempt(res *http.Response) {
	if !x.pools.hasWitnesses.Load() {
		return
	}

	switch {
	case res == nil && x.timeouts.upload.progress().err != nil: // the client's fault
	case res == nil:
		x.tellWitness(http.StatusBadGateway)
	case res.StatusCode == http.StatusOK && isGRPC(res.Header):
		x.witnessAwaitsTrailer = true
	default:
		x.tellWitness(res.StatusCode)
	}
}

// witnessEnd reports what only the end of an exchange shows: a gRPC status, a body that has stalled or broken off, or
// that no attempt could be made. Such a body is a second reply, after that of its header.
func (x *Exchange) witnessEnd() {
	if !x.pools.hasWitnesses.Load() {
		return
	}

	switch {
	case x.witnessAwaitsTrailer:
		x.tellWitness(x.classifyBody(x.clientCtx, x.response.currentProgress()).status)
	case x.Attempts.Outcome == tail.Upstream && x.Attempts.Status != 0:
		x.tellWitness(http.StatusBadGateway)
	case x.target == nil && x.Attempts.LastFault != nil:
		x.tellWitness(http.StatusBadGateway)
	}
}

func (x *Exchange) tellWitness(status int) {
	witness, ok := x.clientCtx.Value(witnessKey{}).(Witness)
	if !ok {
		return
	}

	reply := Reply{Service: x.Service.Resource, URLIndex: -1, Status: status, CalledByName: x.calledByName}
	if x.target != nil {
		reply.URLIndex = slices.Index(reply.Service.URLs, x.target.url)
	}
	witness(reply)
}
