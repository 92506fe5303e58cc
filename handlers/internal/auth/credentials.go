// Package auth implements the authentication policies: jwt, oidc, key-auth, basic-auth, authenticate, and auth, which
// combines several methods.
//
// API keys:
//   - keyauth.go: the options of key-auth, which consumers it admits, and its rejections
//   - keylocation.go: where it finds and removes keys
//   - revocation.go: ending open streams and WebSockets when their API key is revoked
//
// Passwords:
//   - basicauth.go: the options of basic-auth, and the check of each request
//   - htpasswd.go: the users of its file. htpasswdcache.go: reading its secret only when needed
//   - userlists.go: looking up a name, to keep its password from the upstreams of other routes
//
// Tokens:
//   - jwt.go: the options of jwt, and its rejections. jwtlocation.go: where it finds the token
//   - jwtkeys.go: choosing its source of keys. oauthresource.go: its metadata for OAuth discovery
//
// Logins:
//   - oidc.go: the options of oidc, its default paths, and the checks of each request
//   - oidclogin.go: whether a session is still valid, what a request without one gets, the callback and logout
//   - oidcpending.go: the cookies of unfinished logins, and the limits on them
//   - oidcprovider.go: discovery, redeeming the code, a session's default lifetime, and the other calls to the provider
//   - oidctransport.go: reaching the provider at its internal URL
//   - oidcrenewal.go: renewing and revoking a session once for all requests and nodes
//   - oidctokens.go: passing tokens to the upstream. oidcdomain.go: which cookie domains are valid
//   - oidcsession.go: which claims a session keeps. oidccookies.go: the names, encryption and size of its cookies
//   - oidcassurance.go: requiring a recent or strong login
//
// Other methods, and what several share:
//   - auth.go: accepting any of several methods, and anonymous access
//   - authenticate.go: authentication by a module's hook
//   - expiry.go: ending streams after their token has expired. passwordwatch.go: when their password is revoked
//   - claimrules.go: required claims and scopes. claims.go: headers from claims, and ignoring an unverified email
//   - credentials.go: reading bearer tokens, and keeping credentials out of queries and logs
//   - issuers.go: sharing an issuer's cached state, private CAs, and placeholders in the options of a site
//   - encoding.go: the JSON form of the options claims and leeway. lint.go: warnings about options
//
// Signatures are verified, and an issuer's keys fetched, in internal/auth/jwt. Passwords are compared, and
// htpasswd files parsed, in internal/auth/password.
package auth

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
)

// bearerToken returns the token of an Authorization value, or "" for another scheme.
func bearerToken(value string) string {
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return ""
}

// removeParam removes a parameter from the query of a request, and leaves every other byte as it is. It does nothing if
// param is empty.
func removeParam(r *http.Request, param string) {
	if param == "" || r.URL.RawQuery == "" {
		return
	}

	r.URL.RawQuery = request.RemoveElements(r.URL.RawQuery, "&", func(part string) bool {
		name, _, _ := strings.Cut(part, "=")
		name, err := url.QueryUnescape(name)
		return err == nil && name == param
	})
	r.RequestURI = r.URL.RequestURI() // later handlers log it
}

// redactSiteLogs keeps the credentials that a directive reads out of the logs of its site, as the gateway does for a
// route's step.
func redactSiteLogs(ctx caddy.Context, env *policy.Env, handler policy.TraitsAdjuster) error {
	if !env.Site || ctx.Context == nil {
		return nil
	}

	var traits policy.Traits
	handler.AdjustTraits(&traits)
	redact.AddCredentialNames(traits.CredentialHeaders, traits.CredentialParams)
	return redact.WrapServerLoggers(ctx)
}
