// Package upstream sends requests to services: discovery, load balancing, passive health, timeouts, retries and tunnels.
// It opens no connection itself. A [Forwarder] does, and asks the [Exchange] for each attempt.
//
// Four layers can send a request again, from the innermost:
//
//  1. The transport (internal/http1 or net/http) repeats a request that is safe to repeat if a reused connection turns
//     out to be closed. The exchange sees one attempt.
//  2. The exchange moves on after a failure to connect or a status of retryOn, and repeats idempotent requests without
//     content up to the service's retries.
//  3. Caddy's reverse proxy, or the fast path in its place, runs the loop of those attempts. It decides by itself only if
//     the service's `proxy` object sets retries: see [Overrides].
//  4. policy.TryService runs the rest of the chain again with another service, and so with a new exchange.
package upstream

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"net/url"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
)

// Request describes what an [Exchange] sends. Its fields may change until the exchange is forwarded.
type Request struct {
	Service *Service
	Route   []string // the value of X-DGate-Route, or nil

	// Path is escaped, and is appended to the path of the upstream's URL. With Slash, the result ends in a slash even
	// if Path is "/". With OwnPath, both are ignored, and the path of the http.Request is used.
	Path           string
	Slash, OwnPath bool

	PreserveHost bool
	Host         string // overrides the Host header, unless it is ""
	Get          bool   // send GET for the client's HEAD, because Hooks needs the body
	Readable     bool   // accept only the content codings that Hooks can read
	Traced       bool   // record a span for each attempt

	// Hooks gets the response that the client is to get, and may be nil. Its error ends the exchange.
	Hooks interface{ ModifyResponse(*http.Response) error }
	// Steps is told how long each attempt took, and may be nil.
	Steps interface {
		Step(began time.Time, kind, name string)
	}
	Attempts *Attempts
}

// Exchange is one request on its way to a service. It selects the upstream of each attempt, builds the request for it,
// and decides on retries. A [Forwarder] drives it, on one goroutine.
type Exchange struct {
	Request
	attempt

	pools       *Pools
	pool        *pool
	targets     []*Target // those of the pool, or of a script
	credentials *Credentials
	turn        int          // for round robin
	dead        []string     // addresses that could not be connected to
	tried       []*Target    // one for each failed attempt
	resent      int          // attempts after an upstream may have seen the request
	retry       *statusRetry // nil without retryOn
	deadline    time.Time    // of totalTimeout, or zero
	overrides   Overrides
	scripted    bool // a script has chosen the targets

	err     error // of the last attempt
	hookErr error // of Hooks
	tunnel  *tunnel
}

// NewExchange starts an exchange. It waits if discovery has not yet found the service's first addresses.
func (ps *Pools) NewExchange(ctx context.Context, req Request) *Exchange {
	p := req.Service.current(ctx)
	return &Exchange{Request: req, pools: ps, pool: p, targets: p.targets, turn: req.Service.nextTurn(p)}
}

// Redirect replaces the targets with a URL that a script has chosen.
func (x *Exchange) Redirect(u *url.URL) (err error) {
	x.scripted = true
	x.targets, err = x.Service.scripted(u, x.pool)
	return err
}

// Forward proxies r with fw. An error is a *StatusError, and nothing has been written to w.
func (x *Exchange) Forward(w http.ResponseWriter, r *http.Request, fw Forwarder) error {
	if x.mayUpgrade(r) {
		fw = tunnels{fw, x}
	}
	r = r.WithContext(context.WithValue(r.Context(), exchangeKey{}, x))
	defer x.finish()
	err := x.prepare(r)
	if err == nil {
		err = fw.Forward(w, r)
	}
	if err != nil && x.target == nil && r.Context().Err() == nil { // no upstream is available
		x.Attempts.Fault = &Fault{Err: err}
	}
	if err != nil && x.fallBack(r) {
		err = fw.Forward(w, r)
	}
	if err == nil {
		return nil
	}
	return httpmsg.UpstreamError(r.Context(), cmp.Or(x.err, err))
}

// Forwarder proxies requests as the exchange in their context directs. See [ExchangeFrom].
type Forwarder interface {
	// Forward sends r to an upstream and the response to w. An error means that nothing was written to w.
	Forward(w http.ResponseWriter, r *http.Request) error
}

// prepare sets up r, which must be the caller's own copy, for its first attempt. The caller must call finish.
func (x *Exchange) prepare(r *http.Request) (err error) {
	svc := x.Service.Resource
	if len(x.targets) == 0 {
		return httpmsg.Errorf(http.StatusServiceUnavailable, "service %s has no upstreams: discovery: %w", svc.Name, cmp.Or(x.pool.lookupError(), r.Context().Err(), errNoLookup))
	}
	if x.credentials, err = x.targets[0].Credentials(r.Context()); err != nil {
		return httpmsg.Errorf(http.StatusServiceUnavailable, "service %s: %w", svc.Name, err)
	}
	if len(svc.RetryOn) > 0 && !x.Service.replayed {
		x.retry = new(statusRetry)
		if len(x.targets) > 1 {
			x.buffer(r)
		}
	}
	if svc.TotalTimeout > 0 {
		x.deadline = time.Now().Add(time.Duration(svc.TotalTimeout))
	}
	return nil
}

var errNoLookup = errors.New("no result yet")

// finish releases what the exchange holds. The body of its response ends.
func (x *Exchange) finish() {
	x.release()
	if x.retry != nil {
		x.retry.drop()
		x.pools.retryBuffers.Add(-x.retry.reserved)
		x.retry.reserved = 0
	}
}

type exchangeKey struct{}

// ExchangeFrom returns the exchange of a request's context, or nil for a health check.
func ExchangeFrom(ctx context.Context) *Exchange {
	x, _ := ctx.Value(exchangeKey{}).(*Exchange)
	return x
}
