package upstream

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/web/effects"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// recordEffect tells the request's [effects.Log] what has come of the current attempt. res may be nil. The calls of
// scripts are recorded by fetch, and those of a mirror do not count.
func (x *Exchange) recordEffect(req *http.Request, res *http.Response) {
	log := effects.Of(req.Context())
	if log == nil || x.isOwnCall || !x.mayHaveExecuted(res) {
		return
	}

	if res == nil {
		log.NoteLostResponse()
	} else {
		log.Begin()
	}
}

// mayHaveExecuted reports whether the upstream may have executed the current attempt. res may be nil.
func (x *Exchange) mayHaveExecuted(res *http.Response) bool {
	if res == nil {
		return x.Stage >= http1.Connected
	}
	return !effects.IsRefusal(res, x.Service.Resource.RetryOn)
}

// mustNotResend reports whether the request has to be executed at most once, and the current attempt may have been.
// res may be nil.
func (x *Exchange) mustNotResend(req *http.Request, res *http.Response) bool {
	isLookup := x.isOwnCall && isSafe(req.Method)
	return effects.Of(req.Context()) != nil && !isLookup && x.mayHaveExecuted(res)
}
