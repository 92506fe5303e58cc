package cache

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// purge says which responses a cache is to remove. It travels to other nodes as JSON.
type purge struct {
	Cache      string   `json:"cache"` // the hash of the cache's options, or "" for all caches
	Namespace  string   `json:"namespace"`
	Host       string   `json:"host,omitempty"`
	Path       string   `json:"path,omitempty"`       // after any rewrite; can end in *
	ClientPath string   `json:"clientPath,omitempty"` // before any rewrite
	Tags       []string `json:"tags,omitempty"`       // in place of host and path
}

// matches reports whether the purge removes the entry e in slot k.
func (p *purge) matches(k slot, e *entry) bool {
	switch {
	case k.namespace != p.Namespace:
		return false
	case len(p.Tags) > 0:
		return e.hasAnyTag(p.Tags)
	}
	return k.host == p.Host && (matchPath(p.Path, k.path) || matchPath(p.ClientPath, k.clientPath))
}

func matchPath(pattern, path string) bool {
	prefix, wildcard := strings.CutSuffix(pattern, "*")
	return path == pattern || (wildcard && strings.HasPrefix(path, prefix))
}

// broadcastTimeout bounds the broadcast to the other nodes.
const broadcastTimeout = 5 * time.Second

// servePurge handles a PURGE request from an allowed address. It removes the responses for the request's tags, or else
// for its path, and has the other nodes do the same.
func (c *Cache) servePurge(w http.ResponseWriter, r *http.Request, key cacheKey) error {
	addr, err := request.VerifiedAddr(r)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(c.purgeRanges, func(p netip.Prefix) bool { return p.Contains(addr) }) {
		return caddyhttp.Error(http.StatusForbidden, fmt.Errorf("%s may not purge the cache", addr))
	}

	purgeRequest, purged := c.purgeLocally(r, key)

	if c.env.Broadcast != nil {
		data, err := json.Marshal(purgeRequest)
		if err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(r.Context(), broadcastTimeout)
		defer cancel()
		if err := c.env.Broadcast(ctx, data); err != nil {
			return caddyhttp.Error(
				http.StatusServiceUnavailable, fmt.Errorf("only this node has purged its cache: %w", err),
			)
		}
	}

	w.Header().Set("Content-Type", "application/json")
	_, err = fmt.Fprintf(w, "{\"purged\":%d}\n", purged) //nolint:gosec // it is JSON with a number
	return err
}

// purgeLocally removes the responses that a PURGE request selects from this node. It returns the message for the other
// nodes, and the number of responses removed.
func (c *Cache) purgeLocally(r *http.Request, key cacheKey) (p *purge, purged int) {
	p = &purge{Cache: c.optionsHash, Namespace: key.namespace, Tags: tagsOf(r.Header)}
	if len(p.Tags) == 0 {
		p.Host = key.host
		p.Path = key.path
		p.ClientPath = key.clientPath
	}

	stores := []*cacheStore{c.store}
	// A canary serves a changed version of the route to a share of the requests. That version may have a cache with
	// other options, so purge all caches while a canary runs.
	if request.StateOf(r).CanaryID != nil {
		p.Cache = ""
		stores = c.stores.all()
	}
	for _, store := range stores {
		purged += store.purge(p.matches)
	}
	return p, purged
}

// Receive implements [policy.Receiver]. It applies a purge that another node has broadcast. After a missed or
// unreadable message, it removes everything.
func (c *Cache) Receive(message []byte) {
	var p purge
	switch {
	case json.Unmarshal(message, &p) != nil:
		c.store.purge(func(slot, *entry) bool { return true })
	case p.Cache == "" || p.Cache == c.optionsHash:
		c.store.purge(p.matches)
	}
}
