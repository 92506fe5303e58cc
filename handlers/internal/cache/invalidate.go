package cache

import (
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/web/httpwriter"
)

// storeSet has the stores of all caches, because the route that changes a URL may have other cache options, and so
// another store, than the route that reads it.
type storeSet struct {
	mu     sync.RWMutex
	stores []*cacheStore // replaced, never modified
}

type storeSetKey struct{}

func (s *storeSet) add(store *cacheStore) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stores = append(slices.Clip(s.stores), store)
}

func (s *storeSet) remove(store *cacheStore) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.stores = slices.DeleteFunc(slices.Clone(s.stores), func(other *cacheStore) bool { return other == store })
}

func (s *storeSet) all() []*cacheStore {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.stores
}

// serveUnsafe forwards a request that may change resources, such as POST.
func (c *Cache) serveUnsafe(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, k cacheKey) error {
	inv := &invalidator{stores: c.stores, slot: k.slot}
	inv.ResponseWriter = w
	inv.HeaderHook = inv
	err := next.ServeHTTP(inv, r)
	if err == nil {
		inv.BeforeHeader(http.StatusOK) // in case the handlers have written nothing, which means 200
	}
	return err
}

// invalidator invalidates URLs after a successful unsafe request (RFC 9111, section 4.4), before the client sees the
// status.
type invalidator struct {
	httpwriter.Interceptor
	stores    *storeSet
	slot      slot // identifies the request's URL in the cache
	responded bool
}

// BeforeHeader is called before each response header is sent. If the first final status is not an error, it removes the
// entries for the request's URL, and for the URLs in Location and Content-Location, from all caches.
func (inv *invalidator) BeforeHeader(status int) {
	if inv.responded || status < http.StatusOK {
		return
	}
	inv.responded = true
	if status >= http.StatusBadRequest {
		return
	}

	// A target is a URL under which entries are indexed. An entry has its URL after any rewrite. If it was rewritten,
	// it also has the path that the client sent, with the marker anyQuery in place of the query.
	targets := []target{inv.slot.target, inv.slot.clientTarget(inv.slot.query), inv.slot.clientTarget(anyQuery)}
	for _, name := range [...]string{"Location", "Content-Location"} {
		if t, ok := inv.slot.resolveReference(inv.Header().Get(name)); ok {
			withAnyQuery := t
			withAnyQuery.query = anyQuery
			targets = append(targets, t, withAnyQuery)
		}
	}
	targets = slices.Compact(targets)

	for _, store := range inv.stores.all() {
		for _, t := range targets {
			store.invalidate(t)
		}
	}
}

// resolveReference resolves a URI reference in a response, such as Location, against the URL that the client requested.
// ok is false if the reference is empty, invalid or on another host. The scheme may differ, because an upstream behind
// TLS termination often does not know it.
func (s slot) resolveReference(reference string) (resolved target, ok bool) {
	if reference == "" {
		return resolved, false
	}

	base, err := url.Parse(s.scheme + "://" + s.host + s.clientPath)
	if err != nil {
		return resolved, false
	}
	base.RawQuery = s.query
	u, err := base.Parse(reference)
	if err != nil || authority(u) != authority(base) {
		return resolved, false
	}

	resolved = s.target
	resolved.path = u.EscapedPath()
	resolved.query = u.RawQuery
	if resolved.path == "" {
		resolved.path = "/"
	}
	return resolved, true
}

// authority returns the host of a URL, without a default port.
func authority(u *url.URL) string {
	if u.Scheme == "https" {
		return strings.TrimSuffix(strings.ToLower(u.Host), ":443")
	}
	return strings.TrimSuffix(strings.ToLower(u.Host), ":80")
}
