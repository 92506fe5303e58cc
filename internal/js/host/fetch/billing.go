package fetch

import (
	"net/http"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// BilledScope is the scope of a hook whose request a quota may bill. A 503 of the hook is free, unless the hook has
// called the route's service, or has itself got a 503. Package hook implements the interface.
type BilledScope interface {
	// NoteBilledCall records such a call. Another goroutine sets foundNoUpstream if the call turns out not to count.
	NoteBilledCall(foundNoUpstream *atomic.Bool)
}

func (x *exchange) noteBilledCall(vm *js.VM) {
	if scope, ok := vm.Scope().(BilledScope); ok {
		scope.NoteBilledCall(&x.foundNoUpstream)
	}
}

// noteFailure records that the call got no response. An upstream may have worked on one that was given up.
func (x *exchange) noteFailure(err error) {
	wasGivenUp := x.ctx.Err() != nil || httpmsg.UpstreamError(x.ctx, err).Status == http.StatusGatewayTimeout
	x.foundNoUpstream.Store(isDialError(err) || !wasGivenUp)
}
