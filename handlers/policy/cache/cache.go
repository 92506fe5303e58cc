// Package cache implements the policy cache: a shared HTTP cache (RFC 9111) in memory.
//
// # Admission
//
// A hit skips everything behind the cache: later steps, hooks and the upstream. So a response may be stored only if it
// is right for every request with the same key, and none of the skipped code could have rejected such a request. The
// key has the URL, the route and its revision, the canary, and the user as far as earlier steps have identified one. A
// response must pass four stages to be stored. If it fails one, its own client still gets it.
//
//  1. The request ([Cache.ServeHTTP]). Only GET and HEAD are looked up, and not if they have a body, Upgrade, If-Match
//     or If-Unmodified-Since, or if a hit would skip a guard of the route or a rule of the site. A miss becomes a
//     fetch, which forwards the request and acts as its response writer.
//  2. What has happened behind the cache (fetch.newEntryIfStorable), checked when the response header arrives. Nothing
//     is stored for HEAD, or if later code has checked the client, identified a user, put the request into a canary or
//     set a request header that Vary names. If earlier code has examined the client without naming a user, different
//     users may have the same key, and the response must say public or s-maxage.
//  3. The response header (Cache.newEntry). It rules out storing with no-store, private, Set-Cookie, Vary: *, trailers,
//     a stream, or a status that concerns only this request, such as 206, 401 or 429. If the request has Authorization,
//     the response needs public, s-maxage or must-revalidate. It also needs a lifetime: s-maxage, max-age or Expires,
//     in this order, or no-cache, which is a lifetime of zero. Failing that, the option ttl provides one, but only for
//     200, 203, 204, 300, 301 and 308, and such an entry is neither made from nor served to a request with a cookie. A
//     valid CDN-Cache-Control takes the place of Cache-Control and Expires.
//  4. The body (fetch.finish), which streams to the client while it is collected. It must end without an error, match
//     its Content-Length and fit into max_body. Finally, cacheStore.put drops the entry if its URL was invalidated, or
//     anything was purged, after the request was forwarded. Cache-Status was sent before this stage, so it may say
//     "stored" for a response that fails here.
//
// The fetch owns its entry until the last stage. Then the entry belongs to the store and never changes, so hits can
// share it. The store may evict it at any time to stay within its size.
//
// With share_public, a public response to an authenticated user is stored under a key that all such users have in
// common. A lookup tries that key first, and then the user's own.
//
// Concurrent misses for one key form a flight: one request fetches, and the others wait for its entry. If there is
// none, each is forwarded by itself. To spare later requests that useless wait, the key then has no flights for two
// minutes, or until a fresh response is stored. A 5xx status or a body that breaks off does not have this effect.
//
// # Example
//
// With ttl: 1m, three anonymous clients send GET /prices at once. The first fetches and two wait. The upstream responds
// with 200, 2 KiB and no Cache-Control, so ttl applies: the entry is stored, and the two get it as hits. Ten seconds
// later, a client sends the same request with "Cookie: cart=7". The upstream never said that the page is the same for
// everyone, so this is a miss, and its response is not stored. The entry goes on serving clients without cookies for
// the remaining 50 seconds. With "Cache-Control: max-age=60", it would have served all four.
//
// # Files
//
//   - serve.go and key.go: hits and misses, and which requests share a response
//   - fetch.go, relay.go and headers.go: forwarding a miss, revalidating, and serving stale after an upstream error
//   - flight.go: collapsing concurrent misses into one request
//   - admission.go, rules.go and directives.go: what may be stored, and for how long
//   - site.go: bypassing the cache where a hit would skip a rule of the site
//   - entry.go, store.go and index.go: stored responses, and their eviction
//   - invalidate.go and purge.go: removing them after a POST or the like, or a PURGE
package cache

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/site"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

func init() { caddy.RegisterModule(new(Cache)) }

// Cache stores responses to GET requests in memory, per route and user, as the upstream allows with Cache-Control,
// CDN-Cache-Control, Expires and Vary (RFC 9111, RFC 9213). Concurrent requests for the same response are collapsed
// into one. A successful unsafe request, such as POST, invalidates its URL, Location and Content-Location on the node
// that serves it. Responses with Set-Cookie are not stored. The Cache-Status header reports hits and misses.
type Cache struct {
	// Lifetime of responses that have no explicit one. Responses cached this way are not served to requests with a
	// cookie or Authorization. Default: such responses are not stored.
	TTL caddy.Duration `json:"ttl,omitempty"`

	// How long stale responses are served during revalidation, or if the upstream fails. Default: their
	// stale-while-revalidate and stale-if-error directives.
	Stale caddy.Duration `json:"stale,omitempty"`

	// Memory limit for stored responses. Default: 64 MiB.
	Size policy.Size `json:"size,omitempty"`

	// The largest body that is stored. Default: 4 MiB, and at most a quarter of the size.
	MaxBody policy.Size `json:"max_body,omitempty"`

	// IP addresses and CIDR ranges that may send PURGE requests: for a path, a prefix ending in *, or the tags in a
	// Cache-Tag or Surrogate-Key header. For resources, a purge reaches all nodes. Default: none.
	Purge policy.StringList `json:"purge,omitempty"`

	// Let all authenticated users of a route share the responses that have `public` or `s-maxage`. Such a response must
	// be right for every user whom the earlier steps admit. Default: false.
	SharePublic bool `json:"share_public,omitempty"`

	env             *policy.Env
	minFeatureLevel int            // what a node must support to load these options
	optionsHash     string         // equal on all nodes
	purgeRanges     []netip.Prefix // the parsed option purge
	store           *cacheStore
	stores          *storeSet          // the stores of all caches
	bypassed        bool               // whether it neither serves nor stores responses: see Bypassed
	placeInSite     func() *site.Place // where the handler is in its site; nil for a step
	logger          *zap.Logger
	events          *request.Reporter
}

const (
	requestsCounter     = "cache_requests_total"
	logField            = "cache"
	defaultCacheSize    = 64 << 20
	defaultCacheMaxBody = 4 << 20

	// revalidateTimeout bounds a background revalidation.
	revalidateTimeout = time.Minute

	// methodPurge removes responses.
	methodPurge = "PURGE"

	// statusClientLeft is logged for clients that disconnect before the response.
	statusClientLeft = 499
)

// Spec describes the policy cache.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "cache", Example: "cache: { ttl: 1m, stale: 1h }",
		New: func(env *policy.Env) policy.Handler { return &Cache{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseDelivery,
			Guard:        policy.NoGuard,
			KeepsRequest: true,
			CacheSafe:    true,
			Rehearsal:    policy.Skip,
		},
		Counters: []policy.Counter{
			{Name: requestsCounter, Label: "result", Help: "Requests that went through a cache, by result."},
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*Cache) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_cache", New: func() caddy.Module { return new(Cache) }}
}

// UnmarshalJSON implements [json.Unmarshaler]. It rejects unknown fields.
func (c *Cache) UnmarshalJSON(data []byte) error {
	var present struct {
		SharePublic json.RawMessage `json:"share_public"`
	}
	// An older node rejects share_public even if it is false.
	if json.Unmarshal(data, &present) == nil && present.SharePublic != nil {
		c.minFeatureLevel = state.LevelDeclared
	}

	type fields Cache // drops the methods, which avoids recursion
	return resource.UnmarshalStrict(data, (*fields)(c))
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (c *Cache) AdjustTraits(t *policy.Traits) { t.Level = max(t.Level, c.minFeatureLevel) }

// Provision implements [caddy.Provisioner]. It validates the options, fills in their defaults, and creates an empty
// store, which it registers so that purges reach it.
func (c *Cache) Provision(ctx caddy.Context) (err error) {
	c.env.LogWarnings(ctx, c)
	c.env = cmp.Or(c.env, policy.SiteEnv()) // env is nil for a directive in a Caddyfile
	c.logger = ctx.Logger()
	c.events = request.NewEventReporter(ctx, c.env.Site, c.env.Values)
	if c.env.Site {
		c.placeInSite = c.lazyPlaceInSite(ctx)
	}

	optionsJSON, err := json.Marshal(c)
	if err != nil {
		return err
	}
	c.optionsHash = fmt.Sprintf("%x", sha256.Sum256(optionsJSON))

	numericOptions := [...]struct {
		name     string
		negative bool
	}{{"ttl", c.TTL < 0}, {"stale", c.Stale < 0}, {"size", c.Size < 0}, {"max_body", c.MaxBody < 0}}
	for _, option := range numericOptions {
		if option.negative {
			return fmt.Errorf("%s must not be negative", option.name)
		}
	}

	c.Size = cmp.Or(c.Size, defaultCacheSize)
	if c.MaxBody > c.Size {
		return errors.New("max_body must not be more than size")
	}
	c.MaxBody = cmp.Or(c.MaxBody, min(defaultCacheMaxBody, c.Size/4))

	if c.purgeRanges, err = options.ParseIPRanges(c.Purge); err != nil {
		return fmt.Errorf("purge: %w", err)
	}

	if c.store, err = newCacheStore(int64(c.Size)); err != nil {
		return err
	}
	c.stores = policy.Shared(c.env, storeSetKey{}, func() *storeSet { return new(storeSet) })
	c.stores.add(c.store)
	return nil
}

// Cleanup implements [caddy.CleanerUpper].
func (c *Cache) Cleanup() error {
	if c.stores != nil {
		c.stores.remove(c.store)
	}
	return nil
}

// Bypassed implements [policy.Cacher]. It returns a copy of c that neither serves nor stores responses. Unsafe methods
// and purges still remove stored responses.
func (c *Cache) Bypassed() policy.Handler {
	bypassed := *c
	bypassed.bypassed = true
	return &bypassed
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_cache [<matcher>] {
//	    ttl      <duration>
//	    stale    <duration>
//	    size     <size>
//	    max_body <size>
//	    purge    <ranges...>
//	    share_public
//	}
func (c *Cache) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"ttl":          options.Duration(d, &c.TTL),
		"stale":        options.Duration(d, &c.Stale),
		"size":         options.Size(d, &c.Size),
		"max_body":     options.Size(d, &c.MaxBody),
		"purge":        options.Strings(d, &c.Purge),
		"share_public": options.Flag(&c.SharePublic),
	})
}

// Lint implements [policy.Linter].
func (c *Cache) Lint(where policy.LintContext) []string { return c.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (c *Cache) Findings(policy.LintContext) lint.Findings {
	return lint.CacheFindings(c.Purge, int64(c.Size), entryWeight)
}

var (
	_ policy.TraitsAdjuster           = (*Cache)(nil)
	_ policy.Linter                   = (*Cache)(nil)
	_ policy.Cacher                   = (*Cache)(nil)
	_ policy.Receiver                 = (*Cache)(nil)
	_ lint.Linter[policy.LintContext] = (*Cache)(nil)
)
