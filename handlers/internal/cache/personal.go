package cache

import (
	"net/http"
	"strings"
	"time"
)

// A response is personal if its request had a cookie or a credential, by which the upstream may know the user. Such a
// response is stored under a key of its own, which only requests with the very same credentials have. It does not
// matter who has set them or verified them: a key that a step adds to every request is the same for all clients.

// withCredentials returns the key for the responses that are personal to a hash of credentials. With 0, it returns the
// key for all other responses.
func (k cacheKey) withCredentials(hash uint64) cacheKey {
	k.user.credentialsHash = hash
	return k
}

// isStaticAsset reports whether a response is a stylesheet, a script or a font. Browsers send their cookies for these
// too, and servers seldom call them public.
func isStaticAsset(h http.Header) bool {
	if len(h["Content-Type"]) != 1 {
		return false
	}

	mediaType, _, _ := strings.Cut(h["Content-Type"][0], ";")
	mediaType = strings.ToLower(strings.TrimSpace(mediaType))
	switch mediaType {
	case "text/css", "text/javascript", "application/javascript", "application/x-javascript", "text/ecmascript",
		"application/ecmascript", "application/vnd.ms-fontobject":
		return true
	}
	return strings.HasPrefix(mediaType, "font/") || strings.HasPrefix(mediaType, "application/font-") ||
		strings.HasPrefix(mediaType, "application/x-font-")
}

// isPersonal reports whether the entry that f has fetched is only for requests with the same credentials.
func (f *fetch) isPersonal(e *entry) bool {
	// A 304 cannot make a personal body public: the upstream may have compared no more than a date.
	confirmsPersonalBody := f.status == http.StatusNotModified && f.key.user.credentialsHash != 0
	return confirmsPersonalBody || (f.credentialsHash != 0 && !e.ignoresCredentials)
}

// announcePersonal sends away the requests with other credentials that wait for f, and spares later ones that wait.
func (f *fetch) announcePersonal(now time.Time) {
	f.cache.store.separateFlights(f.key.withCredentials(0), now)
	f.flight.turnPersonal(f)
}
