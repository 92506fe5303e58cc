package handlers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/lib/clock"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var limitRuns = flag.Int("limit-runs", 40, "how many histories TestLimitsAgainstModel runs")

// TestLimitsAgainstModel runs random requests, edits, plan changes, restarts and partitions on one or three nodes, in
// virtual time. No node admits more than the limit of the requests that it must know of, every rejection and its wait
// are justified by admitted requests, and a request at Retry-After passes. The tokens of a request count from its
// admission, also while it is in flight.
func TestLimitsAgainstModel(t *testing.T) {
	mark.Thorough(t)
	mark.Bulky(t)
	zone, err := time.LoadLocation(modelZone)
	if err != nil {
		t.Fatal(err)
	}

	random := seedtest.Rand(1, 1)
	var tables []limitTable
	store := changetest.New(t)
	for range 40 {
		config := randomConfig(random)
		tables = append(tables, limitTable{
			config, compileLimits(t, store, config.use(""), config.use("a"), config.use("b")),
		})
	}

	for seed := range *limitRuns {
		t.Run(strconv.Itoa(seed), func(t *testing.T) {
			t.Cleanup(clock.Reset)
			synctest.Test(t, func(t *testing.T) {
				clock.Set(time.Date(2000, 3, 24, 22, 0, 0, 0, time.UTC))
				c := &limitCluster{
					t: t, dir: t.TempDir(), tables: tables, nodes: make([]limitNode, 1+seed%2*2),
					random: seedtest.Rand(uint64(seed), 2),
					model:  limitModel{zone, map[string][]*admission{}, map[string]time.Time{}},
				}
				c.run(seed == 2) // a crowd costs as much as ten histories
			})
		})
	}
}

type limitTable struct {
	modelConfig
	*gateway.Gateway
}

// compileLimits returns a gateway with the routes /a/{id} and /b/{id}, and the lists of their namespace and of each.
func compileLimits(t *testing.T, store *changetest.Store, namespace, a, b []byte) *gateway.Gateway {
	t.Helper()
	route := func(name string, use []byte) resource.Object {
		return &resource.Route{
			Name: name, Namespace: "default", Paths: []string{"/" + name + "/{id}"}, Methods: []string{"*"}, Use: use,
		}
	}

	var ops []state.Op
	for _, object := range []resource.Object{
		&resource.Namespace{Name: "default", Use: namespace}, route("a", a), route("b", b),
	} {
		invalid := object.Validate()
		op, err := state.Put(object, state.Condition{})
		if err := errors.Join(invalid, err); err != nil {
			t.Fatal(err)
		}
		ops = append(ops, op)
	}

	g := gateway.New(js.Options{}, gateway.Options{Logger: zap.NewNop()})
	outcome := store.Apply(state.Command{Ops: ops})
	if outcome.Err != nil {
		t.Fatalf("storing the limits: %v", outcome.Err)
	}
	if _, err := g.CompileStored(store.DB()); err != nil {
		t.Fatalf("compiling the limits: %v", err)
	}
	return g
}

// sendLimited returns the Retry-After of a request, or 0 if it passes. admitted runs before the response.
func sendLimited(t *testing.T, p *Policies, g *gateway.Gateway, in modelRequest, admitted ...func()) time.Duration {
	t.Helper()
	w, repl := httptest.NewRecorder(), caddy.NewReplacer()
	r := httptest.NewRequest(map[bool]string{false: "GET", true: "POST"}[in.post], "/"+in.route+"/"+in.id,
		strings.NewReader(fmt.Sprintf(`{"model":"m","max_tokens":%d}`, maxCost)))
	r = caddyhttp.PrepareRequest(r, repl, w, nil)
	caddyhttp.SetVar(r.Context(), caddyhttp.ClientIPVarKey, map[bool]string{true: "::ffff:"}[in.mapped]+"192.0.2.1")
	if !in.guest {
		repl.Set("http.auth.user.id", "ada")
		repl.Set("http.auth.user.plan", map[bool]string{true: "gold"}[in.gold])
	}

	m, err := g.MatchIn(g.Table(), "default", r)
	if err == nil && m.Chain() != nil {
		err = errors.Join(p.chains.Add(m.Chain()), p.Serve(
			m, w, r, caddyhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
				for _, f := range admitted {
					f()
				}
				_, err := fmt.Fprintf(w, `{"usage":{"prompt_tokens":%d}}`, in.cost)
				return err
			}),
		))
	}

	if err == nil {
		return 0
	}
	seconds, _ := strconv.Atoi(w.Header().Get("Retry-After"))
	if request.StatusOf(err) != http.StatusTooManyRequests || seconds < 1 {
		t.Fatalf("%v, with Retry-After %d", err, seconds)
	}

	return time.Duration(seconds) * time.Second
}

type limitNode struct {
	limiter  atomic.Pointer[ratelimit.Limiter]
	cutOff   atomic.Bool
	policies *Policies
	stop     func()
	greeted  [3]bool // the nodes with which it has exchanged snapshots since either started
}

type limitCluster struct {
	t       *testing.T
	random  *rand.Rand
	dir     string
	tables  []limitTable
	table   limitTable
	nodes   []limitNode
	gold    bool
	model   limitModel
	history []string
}

// limitPeers is a node's view of the cluster.
type limitPeers struct {
	*limitCluster
	self int
}

func (limitPeers) Level() int { return math.MaxInt }

func (p limitPeers) Others() (names []string) {
	for i := range p.nodes {
		if i != p.self {
			names = append(names, strconv.Itoa(i))
		}
	}
	return names
}

func (p limitPeers) Tell(_ context.Context, to string, message []byte) error {
	other := int(to[0] - '0')
	limiter := p.nodes[other].limiter.Load()
	if limiter == nil || !p.connected(p.self, other) {
		return errors.New("unreachable")
	}
	return limiter.Hear(strconv.Itoa(p.self), message)
}

func (c *limitCluster) connected(a, b int) bool {
	return c.nodes[a].cutOff.Load() == c.nodes[b].cutOff.Load()
}

func (c *limitCluster) note(format string, args ...any) {
	c.history = append(c.history, clock.Now().Format(time.StampMilli)+" "+fmt.Sprintf(format, args...))
}

func (c *limitCluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%s\n%v", strings.Join(c.history, "\n"), err)
	}
}

func (c *limitCluster) file(node int) string { return filepath.Join(c.dir, strconv.Itoa(node)) }

func (c *limitCluster) start(i int) {
	n, limiter := &c.nodes[i], ratelimit.New()
	ctx, cancel := context.WithCancel(c.t.Context())
	var running sync.WaitGroup
	keep := limiter.Keep(c.file(i), zap.NewNop)
	n.limiter.Store(limiter) // before it greets the others, which respond at once
	running.Go(func() { keep(ctx) })
	running.Go(func() { limiter.Share(ctx, limitPeers{c, i}) })

	n.policies = testPolicies(c.t)
	n.policies.Limiter, n.stop = limiter, func() { cancel(); running.Wait() }
	for j := range c.nodes {
		n.greeted[j], c.nodes[j].greeted[i] = false, false
	}

	synctest.Wait()
}

func (c *limitCluster) run(crowded bool) {
	for i := range c.nodes {
		c.start(i)
		c.t.Cleanup(func() { c.nodes[i].stop() })
	}

	c.edit()
	for step := range 120 {
		node := c.random.IntN(len(c.nodes))
		switch choice := c.random.IntN(100); {
		case crowded && step == 60:
			c.fillWithCounters()
		case choice < 5:
			c.sendConcurrently(c.request(node))

		case choice < 50:
			r := c.request(node)
			for range 1 + c.random.IntN(3)*c.random.IntN(10) {
				c.send(r)
			}

		case choice < 57:
			c.retry(c.request(node))
		case choice < 66:
			c.edit()
		case choice < 74:
			c.gold = !c.gold
		case choice < 80:
			c.restart(node, c.random.IntN(3) == 0)

		case choice < 84:
			c.nodes[node].cutOff.Store(!c.nodes[node].cutOff.Load())
			c.note("node %d is cut off: %t", node, c.nodes[node].cutOff.Load())
			for a := range c.model.all {
				a.hops++
			}

		case choice < 90:
			time.Sleep(time.Duration(c.random.IntN(500)) * time.Millisecond)
		case choice < 91:
			c.awaitSave()
		default:
			c.awaitCountExchange()
			spans := []time.Duration{0, 20 * time.Second, time.Hour, 24 * time.Hour, 30 * 24 * time.Hour}
			c.advanceClock(time.Duration(c.random.Float64() * 1.5 * float64(spans[c.random.IntN(len(spans))])))
		}

		synctest.Wait()
	}
}

func (c *limitCluster) edit() {
	c.table = c.tables[c.random.IntN(len(c.tables))]
	c.note("config %+v", c.table.modelConfig)
}

func (c *limitCluster) request(node int) modelRequest {
	oneIn := func(n int) bool { return c.random.IntN(n) == 0 }
	return modelRequest{
		node: node, route: map[bool]string{false: "a", true: "b"}[oneIn(3)], id: strconv.Itoa(c.random.IntN(2)),
		post: oneIn(2), gold: c.gold, guest: oneIn(4), mapped: oneIn(2), cost: 1 + c.random.IntN(maxCost),
	}
}

func (c *limitCluster) send(r modelRequest) time.Duration {
	wait := sendLimited(c.t, c.nodes[r.node].policies, c.table.Gateway, r)
	c.note("%+v waits %s", r, wait)
	if wait == 0 {
		c.check(c.model.admitted(c.table.checks(r), r.node, clock.Now()))
	} else {
		c.check(c.model.rejected(c.table.checks(r), r.node, clock.Now(), wait))
	}
	return wait
}

// sendConcurrently sends copies of a request that are in flight together. Reservations alone must reject none.
func (c *limitCluster) sendConcurrently(r modelRequest) {
	checks := c.table.checks(r)
	if slices.ContainsFunc(checks, func(check modelCheck) bool { return !check.tokens }) {
		return // a limit of requests also counts those that wait, until they are rejected
	}

	c.note("%+v in parallel", r)
	var (
		clients sync.WaitGroup
		mu      sync.Mutex
		errs    []error
	)

	record := func(judge func() error) {
		mu.Lock()
		defer mu.Unlock()
		errs = append(errs, judge())
	}

	for range 12 {
		clients.Go(func() {
			if wait := sendLimited(c.t, c.nodes[r.node].policies, c.table.Gateway, r, func() {
				record(func() error { return c.model.admitted(checks, r.node, clock.Now()) })
				time.Sleep(time.Microsecond)
			}); wait > 0 {
				record(func() error { return c.model.rejected(checks, r.node, clock.Now(), wait) })
			}
		})
	}

	clients.Wait()
	c.check(errors.Join(errs...))
}

// retry sends requests until one is rejected, and repeats that one at its Retry-After.
func (c *limitCluster) retry(r modelRequest) {
	c.awaitCountExchange()
	for range 40 {
		if wait := c.send(r); wait > 0 {
			c.awaitCountExchange()
			c.advanceClock(wait - settling)
			if c.send(r) > 0 {
				c.check(errors.New("rejected at Retry-After"))
			}
			return
		}
	}
}

// advanceClock advances the clock without running the timers of the nodes.
func (c *limitCluster) advanceClock(d time.Duration) { clock.Set(clock.Now().Add(max(d, 0))) }

// settling covers a retry of a failed message, a greeting and the snapshot that answers it.
const settling = 2500 * time.Millisecond

// awaitCountExchange waits until connected nodes have exchanged their counts.
func (c *limitCluster) awaitCountExchange() {
	time.Sleep(settling)
	synctest.Wait()
	for a := range c.model.all {
		before := a.known
		for from := range c.nodes {
			for to := range c.nodes {
				a.known[to] = a.known[to] ||
					(before[from] && c.connected(from, to) && (from == a.origin || !c.nodes[from].greeted[to]))
			}
		}
	}

	for from := range c.nodes {
		for to := range c.nodes {
			c.nodes[from].greeted[to] = c.nodes[from].greeted[to] || c.connected(from, to)
		}
	}

	c.note("settled")
}

func (c *limitCluster) awaitSave() {
	c.awaitCountExchange()
	time.Sleep(time.Minute)
	for a := range c.model.all {
		a.saved = a.known
	}
}

func (c *limitCluster) restart(node int, kill bool) {
	c.note("node %d restarts, killed: %t", node, kill)
	last, _ := os.ReadFile(c.file(node)) // there may be none
	c.nodes[node].stop()
	if kill {
		c.check(os.WriteFile(c.file(node), last, 0o600))
	}

	for a := range c.model.all {
		a.known[node] = a.durable && (a.saved[node] || (a.known[node] && !kill))
		a.saved[node] = a.known[node]
		a.hops++
		if a.origin == node {
			a.origin = -1
		}
	}

	c.start(node)
}

// fillWithCounters fills a single node with counters that have a short window.
func (c *limitCluster) fillWithCounters() {
	c.note("crowd")
	for i := range 300_000 {
		c.nodes[0].limiter.Load().Take(
			ratelimit.Key{byte(i), byte(i >> 8), byte(i >> 16)}, ratelimit.NewRule(1, 0, time.Minute),
		)
	}
	for a := range c.model.all {
		a.known[0] = a.known[0] && a.durable
	}
}

// A request that reservations keep waiting is rejected after ten seconds, and costs nothing.
func TestReservedBudget(t *testing.T) {
	g := compileLimits(t, changetest.New(t), nil, []byte(`[{"rate-limit": {"limit": 2, "window": "1h"}},
		{"rate-limit": {"limit": 50, "window": "day", "count": "tokens"}}, {"llm": {}}]`), nil)
	synctest.Test(t, func(t *testing.T) {
		p, r, began := testPolicies(t), modelRequest{route: "a", id: "1", cost: 1}, time.Now()
		p.Limiter = ratelimit.New()
		var during time.Duration
		sendLimited(t, p, g, r, func() { during = sendLimited(t, p, g, r) })
		if during != time.Second {
			t.Errorf("Retry-After while the budget is reserved = %s, want 1s", during)
		}
		if after := sendLimited(t, p, g, r); after != 0 {
			t.Errorf("Retry-After once the reservation has ended = %s, want the request admitted", after)
		}
		if took := time.Since(began); took != 10*time.Second {
			t.Errorf("the three requests took %s, want 10s", took)
		}
	})
}

func TestRetryAfterCoversLimitsAfterLLM(t *testing.T) {
	g := compileLimits(t, changetest.New(t), nil, []byte(`[{"rate-limit": {"limit": 1, "window": "1m"}}, {"llm": {}},
		{"rate-limit": {"limit": 50, "window": "day", "count": "tokens"}}]`), nil)
	synctest.Test(t, func(t *testing.T) {
		p, r := testPolicies(t), modelRequest{route: "a", id: "1", cost: 50}
		p.Limiter = ratelimit.New()
		if first, second := sendLimited(t, p, g, r), sendLimited(t, p, g, r); first != 0 || second != 24*time.Hour {
			t.Errorf("Retry-After is %s and then %s, want 0 and a day", first, second)
		}
	})
}

func TestRetryAfterCoversBurstOnSharedCounter(t *testing.T) {
	g := compileLimits(t, changetest.New(t), nil, []byte(`[{"rate-limit": {"limit": 60, "window": "1m", "burst": 1}},
		{"rate-limit": {"limit": 6, "window": "1m", "burst": 1}}]`), nil)
	synctest.Test(t, func(t *testing.T) {
		p, r := testPolicies(t), modelRequest{route: "a", id: "1"}
		p.Limiter = ratelimit.New()
		if first, second := sendLimited(t, p, g, r), sendLimited(t, p, g, r); first != 0 || second != 10*time.Second {
			t.Errorf("Retry-After is %s and then %s, want 0 and 10s", first, second)
		}
	})
}
