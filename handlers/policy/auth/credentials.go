// Package auth implements the authentication policies: jwt, oidc, key-auth, authenticate, and auth, which combines
// them.
//
// The files are:
//
//   - auth.go: accepting any of several methods, and anonymous access
//   - authenticate.go: authentication by a module's hook
//   - jwt.go, jwtkeys.go and oauthresource.go: jwt, its keys, and its metadata for OAuth discovery
//   - oidc.go, oidclogin.go and oidcpending.go: oidc, with its login, callback and logout
//   - oidcsession.go, oidccookies.go and oidcprovider.go: the session, its cookies, and its renewal and revocation
//   - oidcassurance.go: requiring a recent or strong login
//   - keyauth.go and keylocation.go: key-auth, and where it finds and removes keys
//   - revocation.go: ending open streams and WebSockets when their API key is revoked
//   - claimrules.go and claims.go: required claims, and headers that are set from claims
//   - credentials.go, issuers.go, encoding.go and lint.go: what else several of them share
//
// Signatures are verified, and an issuer's keys fetched, in internal/auth/jwt.
package auth

import (
	"net/http"
	"slices"
	"strings"
)

// bearerToken returns the token of an Authorization value, or "" for another scheme.
func bearerToken(value string) string {
	if scheme, token, _ := strings.Cut(value, " "); strings.EqualFold(scheme, "Bearer") {
		return strings.TrimSpace(token)
	}
	return ""
}

// cookieValues returns the values of the cookies with a name. Unlike [http.Request.CookiesNamed], it includes
// malformed ones, which an upstream may accept.
func cookieValues(r *http.Request, name string) (values []string) {
	for _, line := range r.Header["Cookie"] {
		for part := range strings.SplitSeq(line, ";") {
			if _, value, _ := strings.Cut(part, "="); cookieName(part) == name {
				values = append(values, strings.Trim(strings.TrimSpace(value), `"`))
			}
		}
	}
	return values
}

// cookieName returns the name of a name=value pair.
func cookieName(part string) string {
	name, _, _ := strings.Cut(part, "=")
	return strings.TrimSpace(name)
}

// dropCookies removes the cookies whose names match from a request, except for the first numToKeep of them.
func dropCookies(r *http.Request, numToKeep int, matches func(name string) bool) {
	var remaining []string
	for _, line := range r.Header["Cookie"] {
		line = removeElements(line, ";", func(part string) bool {
			if !matches(cookieName(part)) {
				return false
			}
			numToKeep--
			return numToKeep < 0
		})
		if line != "" {
			remaining = append(remaining, line)
		}
	}

	r.Header["Cookie"] = remaining
	if remaining == nil {
		delete(r.Header, "Cookie")
	}
}

// removeElements removes the matching elements from a list whose elements are joined by separator.
func removeElements(text, separator string, matches func(string) bool) string {
	remaining := slices.DeleteFunc(strings.Split(text, separator), matches)
	return strings.TrimSpace(strings.Join(remaining, separator))
}
