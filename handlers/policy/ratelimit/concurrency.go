package ratelimit

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/maphash"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Concurrency limits the requests that each client has in flight on a node. Excess requests get 429. A stream or a
// WebSocket counts until it ends.
type Concurrency struct {
	// Number of requests that a client may have in flight on each node. Required.
	Limit int `json:"limit,omitempty"`

	// The key that identifies a client: a string with placeholders, such as `{header.X-Tenant}` or `{path.id}`, or
	// `all` for one shared count. If it expands to nothing, the key is the client IP address. Default:
	// `{http.auth.user.id}`, the user or consumer.
	By string `json:"by,omitempty"`

	// A different limit for each named plan. The client's plan is read from `{http.auth.user.plan}`.
	Plans map[string]int `json:"plans,omitempty"`

	env       *policy.Env
	counterID string // the options that identify counts
	slots     *slots
}

// ConcurrencySpec describes the policy concurrency.
func ConcurrencySpec() policy.Spec {
	return policy.Spec{
		Name: "concurrency", Example: "concurrency: { limit: 5, plans: { gold: 50 } }",
		New: func(env *policy.Env) policy.Handler { return &Concurrency{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseLimit, Guard: policy.NoGuard, KeepsRequest: true, CacheSafe: true,
			Rehearsal: policy.Skip,
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*Concurrency) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_concurrency", New: func() caddy.Module { return new(Concurrency) }}
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_concurrency [<matcher>] {
//	    limit <number>
//	    by    <text>
//	    plan  <name> <limit>
//	}
func (c *Concurrency) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"limit": options.Int(d, &c.Limit),
		"by":    options.String(d, &c.By),
		"plan":  planOption(d, &c.Plans, options.Int),
	}, "plan")
}

// Provision implements [caddy.Provisioner]. It validates the options, and finds the node's counts of requests in
// flight.
func (c *Concurrency) Provision(ctx caddy.Context) error {
	if _, err := sitedefect.Check(ctx, c.env, c); err != nil {
		return err
	}

	c.env.LogWarnings(ctx, c)
	c.env = cmp.Or(c.env, policy.SiteEnv()) // env is nil for a directive in a Caddyfile

	if c.Limit < 1 {
		return errors.New("limit is required, and must be at least 1")
	}
	for _, plan := range slices.Sorted(maps.Keys(c.Plans)) {
		if c.Plans[plan] < 1 {
			return policy.OptionError("plans."+plan, "must be at least 1, not %d", c.Plans[plan])
		}
	}

	c.By = options.ExpandShorthands(c.By)
	if err := options.CheckPlaceholders(c.By); err != nil && !c.env.Site {
		return fmt.Errorf("by: %w", err)
	}

	// A step's counts are also keyed by its resource, so their ID need not include the limit, and they survive a change
	// of the limit. A directive in a Caddyfile has only its options to tell it from others.
	c.counterID = c.By
	if c.env.Site {
		c.counterID = fmt.Sprintf("%d %v %s", c.Limit, c.Plans, c.By)
	}

	c.slots = policy.Shared(c.env, slotsKey{}, newSlots)
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (c *Concurrency) AdjustTraits(t *policy.Traits) {
	t.NeedsIdentity = c.DependsOnUser()
}

// SharesCounters reports false, because equal steps of different resources count separately.
func (*Concurrency) SharesCounters() bool { return false }

// WrapsRequest marks the step as one that cannot be run in advance on a copy of a request.
func (*Concurrency) WrapsRequest() {}

// Findings returns the warnings about the options.
func (c *Concurrency) Findings(where policy.LintContext) lint.Findings {
	return lint.RateLimit{
		By:              c.By,
		Unset:           options.UnsetPlaceholders(policyinfo.ReadsOf(c.By)),
		Plans:           slices.Sorted(maps.Keys(c.Plans)),
		LacksNameOption: true,
		Place:           lint.Place{Site: c.env == nil || c.env.Site, HasRouteForPath: where.Routed},
	}.Findings()
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It holds one of the client's slots until the request ends, and
// rejects the request if none is free.
func (c *Concurrency) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	state := request.StateOf(r)
	// A cache's refresh is no request of the client that has caused it, but it does load the upstream.
	if state.IsRefresh() && c.tellsClientsApart() {
		return next.ServeHTTP(w, r)
	}

	repl := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	countsUsers := c.By == ""
	requester := clientOf(r, repl, c.By, countsUsers)
	key := c.counterKey(state, requester)
	limit := c.limitOf(repl)

	// If an earlier concurrency step has taken a slot under the same key, the request keeps that one slot.
	if state.CountedLimits.Has(key) {
		if c.slots.count(key) > limit {
			return tooManyInFlight(requester, limit)
		}
		return next.ServeHTTP(w, r)
	}

	if !c.slots.take(key, limit) {
		return tooManyInFlight(requester, limit)
	}
	defer c.slots.release(key) // also if a response breaks off, which is a panic

	// Record the slot for later steps, while they run.
	countedBefore := state.CountedLimits
	state.CountedLimits = &request.Counted{Key: key, Earlier: countedBefore}
	err := next.ServeHTTP(w, r)
	state.CountedLimits = countedBefore
	return err
}

// tellsClientsApart reports false if By is a constant, such as "all".
func (c *Concurrency) tellsClientsApart() bool { return c.By == "" || strings.Contains(c.By, "{") }

// counterKey identifies the count of a client at the running step. The key never leaves the process, so it needs no
// SHA-256 as in [ratelimit.NewKey], which would take a third of the step's time.
func (c *Concurrency) counterKey(state *request.State, cl client) (key ratelimit.Key) {
	counter := struct {
		where  place
		id     string
		client client
	}{id: c.counterID, client: cl}
	if !c.env.Site {
		counter.where = currentPlace(state)
		counter.where.step = "" // it changes with the step's position and options
	}

	binary.LittleEndian.PutUint64(key[:], maphash.Comparable(c.slots.seed, counter))
	return key
}

// limitOf returns the limit for the plan of the request's user.
func (c *Concurrency) limitOf(repl *caddy.Replacer) int {
	if len(c.Plans) == 0 {
		return c.Limit
	}

	plan, _ := repl.GetString("http.auth.user.plan")
	if limit, listed := c.Plans[plan]; listed && plan != "" {
		return limit
	}
	return c.Limit
}

func tooManyInFlight(cl client, limit int) error {
	return policy.Reject(
		http.StatusTooManyRequests, "%s has reached the limit of %d requests in flight", cl.kind, limit,
	)
}

// slotsKey is the key of the node's slots for [policy.Shared], which keeps them across changes and reloads.
type slotsKey struct{}

// slots counts the requests in flight. A client without any has no entry.
type slots struct {
	seed maphash.Seed // of the keys

	mu    sync.Mutex
	taken map[ratelimit.Key]int
}

func newSlots() *slots { return &slots{seed: maphash.MakeSeed(), taken: map[ratelimit.Key]int{}} }

// take counts a request and returns true, unless limit requests are already in flight.
func (s *slots) take(key ratelimit.Key, limit int) bool {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.taken[key] >= limit {
		return false
	}
	s.taken[key]++
	return true
}

func (s *slots) release(key ratelimit.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.taken[key] > 1 {
		s.taken[key]--
	} else {
		delete(s.taken, key)
	}
}

func (s *slots) count(key ratelimit.Key) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.taken[key]
}

var (
	_ policy.TraitsAdjuster           = (*Concurrency)(nil)
	_ lint.Linter[policy.LintContext] = (*Concurrency)(nil)
	_ policyinfo.Limiter              = (*Concurrency)(nil)
	_ policyinfo.RequestWrapper       = (*Concurrency)(nil)
)
