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
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func init() { caddy.RegisterModule(new(Cache)) }

// Cache stores responses to GET requests in memory, per route and user, as the upstream allows with Cache-Control,
// CDN-Cache-Control, Expires and Vary (RFC 9111, RFC 9213). Concurrent requests for the same response are collapsed
// into one. A successful unsafe request, such as POST, invalidates its URL, Location and Content-Location on the node
// that serves it. Responses with Set-Cookie are not stored. A response to a request with a cookie or a credential
// serves only requests with the same ones, unless it is public, a stylesheet, a script or a font. The Cache-Status
// header reports hits and misses.
type Cache struct {
	// Lifetime of responses that have no explicit one. Responses cached this way are not served to requests with a
	// cookie or Authorization. Default: such responses are not stored.
	TTL caddy.Duration `json:"ttl,omitempty"`

	// How long stale responses are served during revalidation, or if the upstream fails. Default: their
	// stale-while-revalidate and stale-if-error directives.
	Stale caddy.Duration `json:"stale,omitempty"`

	// How long requests wait without progress for the response that another is fetching, before one of them fetches it
	// again. If it is set, they also wait no longer for a body that goes on. Default: 5s.
	MaxWait caddy.Duration `json:"max_wait,omitempty"`

	// Memory limit for stored responses. Default: 64 MiB.
	Size policy.Size `json:"size,omitempty"`

	// The largest body that is stored. Default: 4 MiB, and at most a quarter of the size.
	MaxBody policy.Size `json:"max_body,omitempty"`

	// IP addresses and CIDR ranges that may send PURGE requests. A purge selects a path, a prefix ending in *, or the
	// tags in a Cache-Tag or Surrogate-Key header. If the cache is a step of a resource, a purge reaches all nodes.
	// Default: none.
	Purge policy.StringList `json:"purge,omitempty"`

	// Let all authenticated users of a route share the responses that have `public` or `s-maxage`. Such a response must
	// be right for every user whom the earlier steps admit. Default: false.
	SharePublic bool `json:"share_public,omitempty"`

	env          *policy.Env
	optionsHash  string         // equal on all nodes
	purgeRanges  []netip.Prefix // the parsed option purge
	store        *cacheStore
	stores       *storeSet             // the stores of all caches
	bypassed     bool                  // whether it neither serves nor stores responses: see Bypassed
	placeInSite  func() *site.Place    // where the handler is in its site; nil for a step
	routingTable func() *gateway.Table // returns nil if there is no gateway; nil for a step
	logger       *zap.Logger
	events       *request.Reporter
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
		Name:    "cache",
		Example: "cache: { ttl: 1m, stale: 1h }",
		New:     func(env *policy.Env) policy.Handler { return &Cache{env: env} },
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

// Provision implements [caddy.Provisioner]. It validates the options, fills in their defaults, and creates an empty
// store, which it registers so that purges reach it.
func (c *Cache) Provision(ctx caddy.Context) (err error) {
	if _, err := sitedefect.Check(ctx, c.env, c); err != nil {
		return err
	}

	c.env.LogWarnings(ctx, c)
	c.env = cmp.Or(c.env, policy.SiteEnv()) // env is nil for a directive in a Caddyfile
	c.logger = ctx.Logger()
	c.events = request.NewEventReporter(ctx, c.env.Site, c.env.Values)
	if c.env.Site {
		c.placeInSite = c.lazyPlaceInSite(ctx)
		c.routingTable = request.LazyRoutingTable(ctx)
	}

	optionsJSON, err := json.Marshal(c)
	if err != nil {
		return err
	}
	c.optionsHash = fmt.Sprintf("%x", sha256.Sum256(optionsJSON))
	if err := c.resolveOptions(); err != nil {
		return err
	}

	if c.store, err = newCacheStore(int64(c.Size)); err != nil {
		return err
	}
	c.stores = policy.Shared(c.env, storeSetKey{}, func() *storeSet { return new(storeSet) })
	c.stores.add(c.store)
	return nil
}

// resolveOptions validates the options, fills in their defaults, and sets c.purgeRanges.
func (c *Cache) resolveOptions() error {
	amounts := []struct {
		name  string
		value int64
	}{
		{"ttl", int64(c.TTL)},
		{"stale", int64(c.Stale)},
		{"max_wait", int64(c.MaxWait)},
		{"size", int64(c.Size)},
		{"max_body", int64(c.MaxBody)},
	}
	for _, option := range amounts {
		if option.value < 0 {
			return fmt.Errorf("%s must not be negative", option.name)
		}
	}

	c.Size = cmp.Or(c.Size, defaultCacheSize)
	if c.MaxBody > c.Size {
		return errors.New("max_body must not be more than size")
	}
	c.MaxBody = cmp.Or(c.MaxBody, min(defaultCacheMaxBody, c.Size/4))

	var err error
	if c.purgeRanges, err = options.ParseIPRanges(c.Purge); err != nil {
		return fmt.Errorf("purge: %w", err)
	}
	return nil
}

// Cleanup implements [caddy.CleanerUpper].
func (c *Cache) Cleanup() error {
	if c.stores != nil {
		c.stores.remove(c.store)
		c.store.unregister()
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
//	    max_wait <duration>
//	    size     <size>
//	    max_body <size>
//	    purge    <ranges...>
//	    share_public
//	}
func (c *Cache) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"ttl":          options.Duration(d, &c.TTL),
		"stale":        options.Duration(d, &c.Stale),
		"max_wait":     options.Duration(d, &c.MaxWait),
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
	_ policy.Linter                   = (*Cache)(nil)
	_ policy.Cacher                   = (*Cache)(nil)
	_ policy.Receiver                 = (*Cache)(nil)
	_ lint.Linter[policy.LintContext] = (*Cache)(nil)
)
