// Package auth implements the authentication policies: jwt, oidc, key-auth, authenticate, and auth, which combines
// them.
package auth

import (
	"net/http"
	"slices"
	"strings"
)

// bearer returns the token of an Authorization value, or "" for another scheme.
func bearer(value string) string {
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

// dropCookies removes the matching cookies from a request, except for the first keep of them.
func dropCookies(r *http.Request, keep int, named func(name string) bool) {
	var left []string
	for _, line := range r.Header["Cookie"] {
		line = without(line, ";", func(part string) bool {
			if !named(cookieName(part)) {
				return false
			}
			keep--
			return keep < 0
		})
		if line != "" {
			left = append(left, line)
		}
	}
	r.Header["Cookie"] = left
	if left == nil {
		delete(r.Header, "Cookie")
	}
}

// without removes the matching elements from a separated list.
func without(text, separator string, out func(string) bool) string {
	return strings.TrimSpace(strings.Join(slices.DeleteFunc(strings.Split(text, separator), out), separator))
}
