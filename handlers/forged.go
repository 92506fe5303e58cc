package handlers

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

// dropForgedHeaders removes the headers by which a client would choose its own identity, address or prefix from a
// request that goes on to the site's next handler. place finds the handler's place in its site, and may be nil. match
// need not have a route or a namespace.
func dropForgedHeaders(place func() *site.Place, match *gateway.Match, r *http.Request) {
	dropForgedHeadersFor(nil, place, match, r)
}

// dropForgedHeadersFor is like dropForgedHeaders for a request that route serves. It leaves the headers from which the
// route's steps read credentials, which its chain removes after the last step.
func dropForgedHeadersFor(route *gateway.Route, place func() *site.Place, match *gateway.Match, r *http.Request) {
	dropForgedProxyHeaders(place, r)
	if !match.ReservesHeaders() {
		return
	}
	for name := range r.Header {
		if match.IsReservedHeader(name) && !route.ReadsCredentialsFrom(name) {
			dropClientValues(place, r, name)
		}
	}
}

// dropForgedProxyHeaders removes the headers that only a trusted proxy may send. The proxy to the upstream deals with
// X-Forwarded-For, -Host and -Proto.
func dropForgedProxyHeaders(place func() *site.Place, r *http.Request) {
	hasPrefix := r.Header["X-Forwarded-Prefix"] != nil
	hasRealIP := r.Header["X-Real-Ip"] != nil
	hasForwarded := r.Header["Forwarded"] != nil
	if (!hasPrefix && !hasRealIP && !hasForwarded) || request.IsFromTrustedProxy(r) {
		return
	}

	if hasPrefix {
		dropClientValues(place, r, "X-Forwarded-Prefix")
	}
	if hasRealIP && !request.RealIPNamesClient(r) {
		dropClientValues(place, r, "X-Real-Ip")
	}
	if hasForwarded && !request.ForwardedNamesClient(r) {
		dropClientValues(place, r, "Forwarded")
	}
}

// dropClientValues removes the values of a header, except those that the site's directives have set for this request.
func dropClientValues(place func() *site.Place, r *http.Request, name string) {
	isFromClient := func(value string) bool { return !siteHasSet(place, r, name, value) }
	if !slices.ContainsFunc(r.Header[name], isFromClient) {
		return
	}

	if kept := slices.DeleteFunc(slices.Clone(r.Header[name]), isFromClient); len(kept) > 0 {
		r.Header[name] = kept
	} else {
		delete(r.Header, name)
	}
}

// siteHasSet reports whether an earlier directive has put a value into a header of r.
func siteHasSet(place func() *site.Place, r *http.Request, name, value string) bool {
	return request.StateOf(r).DirectiveHasSetHeader(r, name) || (place != nil && place().HasSetHeader(r, name, value))
}

// keepPasswordOfSite exempts a Basic login from being withheld if the site has set it, for its upstreams.
func keepPasswordOfSite(place func() *site.Place, match *gateway.Match, r *http.Request) {
	if !match.HasLogins() {
		return
	}
	if values := r.Header["Authorization"]; len(values) == 1 && siteHasSet(place, r, "Authorization", values[0]) {
		request.StateOf(r).ForwardsPassword = true
	}
}

// withholdLoginsFromSite takes the credentials of the namespace's logins out of a request that goes on to the site's
// next handler. A password stays if a later directive may check it.
func withholdLoginsFromSite(app App, place func() *site.Place, match *gateway.Match, r *http.Request) {
	if !match.HasLogins() {
		return
	}

	request.WithholdLoginCookies(match, r)
	sent := r.Header["Authorization"]
	if sent != nil && (place == nil || !place().MayCheckPasswordLater(r)) {
		keepPasswordOfSite(place, match, r)
		request.WithholdPasswords(match, r, sent, app.Policies().chains.UserLists)
	}
}
