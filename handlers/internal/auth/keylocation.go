package auth

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// keyHeaders returns KeyHeader, or its default.
func (k *KeyAuth) keyHeaders() []string {
	if len(k.KeyHeader) == 0 && k.KeyQuery == "" && k.KeyCookie == "" {
		return []string{"X-API-Key", authorization}
	}
	return k.KeyHeader
}

// findKey returns the API key of a request, or "". conflicting is true if the request also has a different key. A
// different bearer token beside a key is no conflict, because it may be the application's own. It is returned as
// otherToken.
func (k *KeyAuth) findKey(r *http.Request) (key, otherToken string, conflicting bool) {
	found, bearer := k.keysInHeaders(r.Header)
	if k.KeyQuery != "" && r.URL.RawQuery != "" {
		found.add(r.URL.Query()[k.KeyQuery]...)
	}
	if k.KeyCookie != "" {
		found.add(request.CookieValues(r, k.KeyCookie)...)
	}
	// An earlier step that looks in the same locations may have removed the key from the request.
	found.add(request.StateOf(r).RemovedCredential(k.keyLocations))

	if found.last != "" && found.last != bearer {
		return found.last, bearer, found.conflicting
	}

	found.add(bearer)
	// A key may also be the whole value of Authorization, without a scheme. If another key was found, such a value is
	// meant for the upstream.
	if found.last == "" && k.acceptsBareKey {
		found.add(r.Header[authorization]...)
	}
	return found.last, "", found.conflicting
}

// keysInHeaders collects the keys in the configured headers. If Authorization has a single value, its bearer token is
// returned separately, because it may be either a key or the application's own token.
func (k *KeyAuth) keysInHeaders(header http.Header) (found foundKeys, bearer string) {
	for _, name := range k.KeyHeader {
		values := header[name]
		switch {
		case name != authorization:
			found.add(values...)
		case len(values) == 1:
			bearer = bearerToken(values[0])
		default:
			for _, value := range values {
				found.add(bearerToken(value))
			}
		}
	}
	return found, bearer
}

// foundKeys summarizes the API keys or tokens in a request.
type foundKeys struct {
	last        string // "" if there is none
	conflicting bool   // whether they are not all equal
}

// add notes the values that are not empty.
func (f *foundKeys) add(values ...string) {
	for _, value := range values {
		if value == "" {
			continue
		}
		if f.last != "" && f.last != value {
			f.conflicting = true
		}
		f.last = value
	}
}

// removeKey removes a key from a request, and leaves every other byte as it is. It saves the key in the request's
// state, where later key-auth steps find it.
func (k *KeyAuth) removeKey(r *http.Request, key string) {
	request.StateOf(r).AddRemovedCredential(k.keyLocations, key)

	for _, name := range k.KeyHeader {
		// Authorization stays if it has the application's own credentials.
		holdsKey := func(value string) bool { return value == key || bearerToken(value) == key }
		if name != authorization || slices.ContainsFunc(r.Header[name], holdsKey) {
			delete(r.Header, name)
		}
	}

	removeParam(r, k.KeyQuery)

	if k.KeyCookie != "" {
		const numToKeep = 0
		request.DropCookies(r, numToKeep, func(name string) bool { return name == k.KeyCookie })
	}
}
