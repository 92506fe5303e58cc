package request

import (
	"net/http"
	"slices"
	"sync"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// The headers of the response to a request with a canary's token.
const (
	// canaryHeader has the ID of the canary.
	canaryHeader = "X-Dgate-Canary"
	// originalCacheControlHeader has the Cache-Control that a client without the token would get.
	originalCacheControlHeader = "X-Dgate-Original-Cache-Control"
)

// TakeCanaryToken removes the tokens for canaries from a request, and notes in its state which canaries they belong to.
// It does so for all namespaces, because a browser may send its cookie to several. Unless a canary has a token, it does
// nothing. table may be nil.
func TakeCanaryToken(r *http.Request, table *gateway.Table) {
	if !table.HasCanaryTokens() {
		return
	}

	inCookies := CookieValues(r, candidate.TokenCookie)
	for _, token := range slices.Concat(r.Header[candidate.TokenHeader], inCookies) {
		if canary := table.CanaryOfToken(token); canary != nil {
			optional := StateOf(r).ensureOptional()
			optional.canariesOfTokens = append(optional.canariesOfTokens, canary.Record.ID)
		}
	}

	delete(r.Header, candidate.TokenHeader)
	if inCookies != nil {
		const numToKeep = 0
		DropCookies(r, numToKeep, func(name string) bool { return name == candidate.TokenCookie })
	}
}

// LazyRoutingTable returns a function that returns the gateway's current table, or nil if there is none. It looks for
// the app at its first call, because a later handler may be the first to load it.
func LazyRoutingTable(ctx caddy.Context) func() *gateway.Table {
	type gatewayApp interface{ Gateway() *gateway.Gateway }
	findApp := sync.OnceValue(func() gatewayApp {
		module, _ := ctx.AppIfConfigured("dgate") // a site's directives also work without the app
		app, _ := module.(gatewayApp)
		return app
	})

	return func() *gateway.Table {
		if app := findApp(); app != nil {
			return app.Gateway().Table()
		}
		return nil
	}
}

// HasCanaryToken reports whether [TakeCanaryToken] has found the token of any canary.
func (s *State) HasCanaryToken() bool { return s.optional != nil && s.optional.canariesOfTokens != nil }

// HasTokenOf reports whether [TakeCanaryToken] has found the token of the canary with this ID.
func (s *State) HasTokenOf(id string) bool {
	return s.optional != nil && slices.Contains(s.optional.canariesOfTokens, id)
}

// MarkCanaryResponse makes the response to a request with a canary's token name that canary, and keeps it out of
// caches, from which other clients would get it.
//
// That happens when w sends the header, so that the route's steps see and make the same header as for any client. For a
// response that does not pass w, call markNow. It does nothing if the header has been marked.
func (w *Writer) MarkCanaryResponse(id string) (markNow func()) {
	markNow = sync.OnceFunc(func() {
		header := w.Header()
		header.Set(canaryHeader, id)

		original := header["Cache-Control"]
		ForbidCaching(header)
		if original != nil {
			header[originalCacheControlHeader] = original
		}
	})

	EditLast(w, func(http.Header) { markNow() })
	return markNow
}
