package adminext

import (
	"net/http"
	"net/netip"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/auth/allowlist"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// admitWithoutToken decides on a request without a token, to a site that requires none. It must be authenticated, in
// an allowlist, or local. The configuration cannot tell that, because matchers may let a request skip any handler.
func (s *Site) admitWithoutToken(r *http.Request) error {
	user := authenticatedUser(r)
	// A login by itself selects nobody: a provider such as Google lets everyone log in.
	isAnyUserOfProvider := isLoggedInWithOIDC(r) && !isAllowlisted(r)
	isAuthenticated := user != "" && !isAnyUserOfProvider && !isUserOfAPI(r)
	isNearby := isAllowlisted(r) || isLocal(r)
	mayBeRebound := fromBrowser(r) && !isRebindingSafe(r.Host) // an attacker's page has no credentials

	switch {
	case isAuthenticated || hasPassedForwardAuth(r) || s.certificates.authenticates(r):
		return nil
	case isNearby && mayBeRebound:
		return errorWithStatus(
			http.StatusForbidden,
			resource.Unauthorized,
			"browsers may only use localhost or an IP address here: dgate_admin has no token",
		)
	case isNearby:
		return nil
	case isAnyUserOfProvider:
		return forbidden(
			"a login alone gives no access: add a line such as claim groups gateway-admins to dgate_oidc, " +
				"or a role to dgate_admin",
		)
	}
	return errFirstTokenNeeded()
}

// isUserOfAPI reports whether dgate_jwt or dgate_key_auth has identified the client. They guard an API on the same
// site, whose customers are no administrators.
func isUserOfAPI(r *http.Request) bool {
	holder, ok := caddyhttp.GetVar(r.Context(), "dgate.trace").(identity.ClaimsHolder)
	return ok && !isLoggedInWithOIDC(r) && (holder.VerifiedClaims() != nil || holder.HasConsumer())
}

// hasOuterAuth reports whether a handler that is not DGate's has accepted the request, so that its bearer token may be
// that handler's. The tokens that dgate_jwt accepts are those of an API's users.
func hasOuterAuth(r *http.Request) bool {
	return hasPassedForwardAuth(r) || (authenticatedUser(r) != "" && verifiedClaimsOf(r) == nil && !isUserOfAPI(r))
}

// hasPassedForwardAuth reports whether a proxy has asked another server about the request, and has got a 2xx status.
// Only a proxy like that of forward_auth passes a request on after it has a response.
func hasPassedForwardAuth(r *http.Request) bool {
	repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	if !ok {
		return false
	}
	value, _ := repl.Get("http.reverse_proxy.status_code")
	status, _ := value.(int)
	return caddyhttp.StatusCodeMatches(status, 2)
}

// isLoggedInWithOIDC reports whether dgate_oidc has found a session in the request.
func isLoggedInWithOIDC(r *http.Request) bool {
	return caddyhttp.GetVar(r.Context(), logoutPathVariable) != nil
}

// logoutPathOf returns the path that ends the request's session at dgate_oidc, or "" if it has none.
func logoutPathOf(r *http.Request) string {
	if path, ok := caddyhttp.GetVar(r.Context(), logoutPathVariable).(*string); ok {
		return *path
	}
	return ""
}

// fromBrowser reports whether a request has an Origin or Sec-Fetch-Site header. Browsers send at least one of these
// with every write, and with every read over TLS.
func fromBrowser(r *http.Request) bool {
	return r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != ""
}

// isRebindingSafe reports whether a host is an IP address, localhost or a name below that (RFC 6761). Any other name
// allows DNS rebinding: its owner could serve a page, and then point the name at this server so that the page can call
// the API.
func isRebindingSafe(hostport string) bool {
	host := strings.ToLower((&url.URL{Host: hostport}).Hostname())
	_, err := netip.ParseAddr(host)
	return err == nil || host == "localhost" || strings.HasSuffix(host, ".localhost")
}

// isAllowlisted reports whether an earlier directive has found the client among those whom it admits.
func isAllowlisted(r *http.Request) bool {
	return caddyhttp.GetVar(r.Context(), allowlist.Variable) == allowlist.Match{}
}
