package auth

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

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
	collect := func(values ...string) {
		for _, value := range values {
			if value != "" {
				conflicting = conflicting || (key != "" && key != value)
				key = value
			}
		}
	}

	for _, name := range k.KeyHeader {
		// A single bearer token may be a key or the application's own, which is decided below.
		if name == authorization && len(r.Header[name]) == 1 {
			otherToken = bearerToken(r.Header[name][0])
			continue
		}
		for _, value := range r.Header[name] {
			if name == authorization {
				value = bearerToken(value)
			}
			collect(value)
		}
	}

	if k.KeyQuery != "" && r.URL.RawQuery != "" {
		collect(r.URL.Query()[k.KeyQuery]...)
	}
	if k.KeyCookie != "" {
		collect(cookieValues(r, k.KeyCookie)...)
	}

	// An earlier step that looks in the same locations may have removed the key from the request.
	if removed := request.StateOf(r).RemovedCredential(); removed != nil && removed.Locations == k.keyLocations {
		collect(removed.Value)
	}

	// The bearer token is the key if no different key was found.
	if key == "" || key == otherToken {
		key = otherToken
		otherToken = ""
	}
	// A key may also be the whole value of Authorization, without a scheme. If another key was found, such a value is
	// meant for the upstream.
	if key == "" && k.acceptsBareKey {
		collect(r.Header[authorization]...)
	}
	return key, otherToken, conflicting
}

// removeKey removes a key from a request, and leaves every other byte as it is. It saves the key in the request's
// state, where later key-auth steps find it.
func (k *KeyAuth) removeKey(r *http.Request, key string) {
	request.StateOf(r).SetRemovedCredential(&request.RemovedCredential{Locations: k.keyLocations, Value: key})

	for _, name := range k.KeyHeader {
		// Authorization stays if it has the application's own credentials.
		holdsKey := func(value string) bool { return value == key || bearerToken(value) == key }
		if name != authorization || slices.ContainsFunc(r.Header[name], holdsKey) {
			delete(r.Header, name)
		}
	}

	if k.KeyQuery != "" && r.URL.RawQuery != "" {
		r.URL.RawQuery = removeElements(r.URL.RawQuery, "&", func(part string) bool {
			name, _, _ := strings.Cut(part, "=")
			name, err := url.QueryUnescape(name)
			return err == nil && name == k.KeyQuery
		})
		r.RequestURI = r.URL.RequestURI() // later handlers log it
	}

	if k.KeyCookie != "" {
		const numToKeep = 0
		dropCookies(r, numToKeep, func(name string) bool { return name == k.KeyCookie })
	}
}
