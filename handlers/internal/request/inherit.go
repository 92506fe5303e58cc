package request

import (
	"context"
	"maps"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// routeGroupsKey is the context key of the mutually exclusive routes, such as handle blocks, that have matched.
const routeGroupsKey = caddy.CtxKey("route_group")

// ResetRouteGroups lets the routes of the named groups match the request again.
func ResetRouteGroups(r *http.Request, names []string) {
	for _, name := range names {
		matched, _ := r.Context().Value(routeGroupsKey).(map[string]struct{})
		delete(matched, name)
	}
}

// RepeatableHandler returns a handler that can serve r several times. Otherwise, Caddy would skip the handle blocks and
// rewrites that have matched in an earlier call.
func RepeatableHandler(r *http.Request, next caddyhttp.Handler) caddyhttp.Handler {
	matched, _ := r.Context().Value(routeGroupsKey).(map[string]struct{})
	before := maps.Clone(matched)
	return caddyhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
		clear(matched)
		maps.Copy(matched, before)
		return next.ServeHTTP(w, r)
	})
}

// inheritFromClientRequest copies to r, a newly prepared request, what earlier handlers have recorded about the
// client's request.
func inheritFromClientRequest(r, clientRequest *http.Request) {
	clientCtx := clientRequest.Context()
	ctx := r.Context()
	if original, ok := clientCtx.Value(caddyhttp.OriginalRequestCtxKey).(http.Request); ok {
		// Overwrite *r rather than make a new request, because Caddy's replacer holds a pointer to r.
		*r = *r.WithContext(context.WithValue(ctx, caddyhttp.OriginalRequestCtxKey, original))
	}

	if groups, ok := ctx.Value(routeGroupsKey).(map[string]struct{}); ok {
		matched, _ := clientCtx.Value(routeGroupsKey).(map[string]struct{})
		maps.Copy(groups, matched)
	}
	if clientReplacer, ok := clientCtx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		replacer := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
		replacer.Map(inheritedPlaceholders(clientReplacer, clientCtx.Done()))
	}

	// r starts with a copy of the client request's state, but without what belongs to the client request's attempts at
	// upstreams: their callback, proxy placeholders, outcome and status.
	state := StateOf(r)
	*state = *StateOf(clientRequest)
	state.Script = state.Script.Clone()
	state.optional = state.optional.clone()
	state.OnResult = nil
	state.ProxyPlaceholders = nil
	state.Outcome = 0
	state.Attempts.Status = 0
}

// inheritedPlaceholders returns a function that looks up in source the placeholders that handlers have defined. They
// cannot be copied, because a replacer cannot list them. Some, such as those of Caddy's map, are computed from the
// client's request, so the lookup waits until that request has ended.
func inheritedPlaceholders(source *caddy.Replacer, ended <-chan struct{}) caddy.ReplacerFunc {
	return func(key string) (any, bool) {
		switch {
		case strings.HasPrefix(key, "http.dgate."), strings.HasPrefix(key, "http.reverse_proxy."):
			return nil, false // each request has its own
		case ended != nil && !strings.HasPrefix(key, "http.auth.user."):
			<-ended
		}
		return source.Get(key)
	}
}
