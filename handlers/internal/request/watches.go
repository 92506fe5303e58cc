package request

import (
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// A Watch passes a request to next, and ends it when a credential expires or is revoked.
type Watch func(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error

// Watches come from the guards that have judged a copy of a request. Such a copy ends as soon as they admit it, so
// they must watch the request itself.
type Watches []Watch

// Add appends a watch.
func (ws *Watches) Add(watch Watch) { *ws = append(*ws, watch) }

// Around returns a handler that calls next under all the watches.
func (ws *Watches) Around(next caddyhttp.Handler) caddyhttp.Handler {
	for _, watch := range slices.Backward(*ws) {
		inner := next
		next = caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error { return watch(w, r, inner) })
	}
	return next
}

// DeferWatchesTo marks the request as such a copy. Its guards add their watches to ws instead of starting them.
func (s *State) DeferWatchesTo(ws *Watches) { s.ensureOptional().deferredWatches = ws }

// DeferredWatches returns the argument of [State.DeferWatchesTo], or nil.
func (s *State) DeferredWatches() *Watches {
	if s.optional == nil {
		return nil
	}
	return s.optional.deferredWatches
}
