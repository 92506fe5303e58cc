package handlers

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/check"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/ratelimit"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

func init() {
	policy.Register(policy.Spec{
		Name: "plain", Example: "plain: { n: 1 }",
		New: func(env *policy.Env) policy.Handler { return &plainPolicy{env: env} },
	})
}

// plainPolicy is a policy that declares no traits. It admits all requests, and counts what it does.
type plainPolicy struct {
	N   int `json:"n"`
	env *policy.Env
}

type plainCounts struct{ provisioned, served atomic.Int64 }

func countsOf(values *sync.Map) *plainCounts {
	type key struct{}
	return policy.Shared(&policy.Env{Values: values}, key{}, func() *plainCounts { return new(plainCounts) })
}

func (p *plainPolicy) Provision(caddy.Context) error {
	countsOf(p.env.Values).provisioned.Add(1)
	return nil
}

func (p *plainPolicy) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	countsOf(p.env.Values).served.Add(1)
	return next.ServeHTTP(w, r)
}

// followRoutes starts a gateway with the service s. The returned function stores routes, and waits until they are live.
func followRoutes(tb testing.TB, p gateway.Policies) func(...change.Change) {
	store, g := changetest.New(tb), gateway.New(js.Options{}, gateway.Options{Logger: zap.NewNop(), Policies: p})
	follower, err := g.CompileStored(store.DB())
	if err != nil {
		tb.Fatal(err)
	}

	var wg sync.WaitGroup
	wg.Go(func() {
		if err := follower.Follow(tb.Context()); err != nil {
			tb.Error(err)
		}
	})
	tb.Cleanup(wg.Wait)

	w := &change.Writer{Trusted: true, Store: store, Code: check.Changes{Gateway: g}}
	apply := func(changes ...change.Change) {
		for batch := range slices.Chunk(changes, 1000) {
			if _, err := w.Apply(tb.Context(), batch...); err != nil {
				tb.Fatal(err)
			}
		}
	}

	apply(change.Change{Object: &resource.Service{Name: "s", Namespace: "default", URLs: []string{"http://a.test"}}})
	return apply
}

// routeWithStep returns route n with one step. The step has a condition unless tenant is empty.
func routeWithStep(n int, step, tenant string, tags ...string) change.Change {
	if tenant != "" {
		step += fmt.Sprintf(`, "when": "{header.X-Tenant} == '%s' && !method('GET')"`, tenant)
	}
	return change.Change{Object: &resource.Route{
		Name: fmt.Sprint("r", n), Namespace: "default", Service: "s", Paths: []string{fmt.Sprintf("/r%d/*", n)},
		Methods: []string{"*"},
		Tags:    tags, Use: []byte("[{" + step + "}]"),
	}}
}

// observedPolicies counts the checks of steps.
type observedPolicies struct {
	*Policies
	tried atomic.Int64
}

func (o *observedPolicies) Try(field string, step resource.Step) error {
	o.tried.Add(1)
	return o.Policies.Try(field, step)
}

func TestChangeCompilesOnlyWhatIsNew(t *testing.T) {
	const routes = 50
	o := &observedPolicies{Policies: testPolicies(t)}
	apply := followRoutes(t, o)
	step := func(n int) string { return fmt.Sprintf(`"plain": {"n": %d}`, n) }
	var all []change.Change
	for n := range routes {
		all = append(all, routeWithStep(n, step(n), fmt.Sprint(n)))
	}

	apply(all...)

	type work struct{ tried, provisioned int64 }
	total := func() work { return work{o.tried.Load(), countsOf(o.Values).provisioned.Load()} }

	for _, tt := range []struct {
		name   string
		change change.Change
		want   work
	}{
		{"tag", routeWithStep(0, step(0), "0", "new"), work{tried: 1}},
		{"condition", routeWithStep(1, step(1), "new"), work{tried: 1}},
		{"options", routeWithStep(2, step(-1), "2"), work{tried: 1, provisioned: 2}}, // for the check and the table
		{"parts of other routes", routeWithStep(routes, step(3), "4"), work{tried: 1}},
	} {
		before := total()
		apply(tt.change)
		after := total()
		got := work{after.tried - before.tried, after.provisioned - before.provisioned}
		if got != tt.want {
			t.Errorf("%s: got %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

// Compiling a condition takes hundreds of allocations, so their number shows whether a chain has reused one.
func TestChangeCompilesOnlyNewConditions(t *testing.T) {
	p := testPolicies(t)
	version := 0
	replaceChain := func(tenant int) {
		version++
		step := stepOf("plain {}")
		step.When = fmt.Sprintf("{header.X-Tenant} == '%d' && !method('GET')", tenant)
		key := sha256.Sum256(fmt.Append(nil, version))
		p.Keep([]*gateway.Chain{{Key: key, Steps: []resource.Step{step}, IDs: []string{"a"}}})
	}

	withNew := testing.AllocsPerRun(10, func() { replaceChain(version) })
	withSame := testing.AllocsPerRun(10, func() { replaceChain(0) })
	if withSame > withNew/4 {
		t.Errorf("got %v allocations with the same condition, want far below the %v with a new one", withSame, withNew)
	}
}

// liveHeap returns how many bytes of the heap are in use.
func liveHeap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // empties sync.Pools
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}

// BenchmarkConditions changes the tag of one of 10,000 routes, until it is live. Each route has an ip step, either
// without a condition or with its own. B/route is the heap that stays in use.
func BenchmarkConditions(b *testing.B) {
	const routes, step = 10_000, `"ip": {"allow": "10.0.0.0/8"}`

	for _, bb := range []struct {
		name   string
		tenant func(n int) string
	}{
		{"none", func(int) string { return "" }},
		{"distinct", func(n int) string { return fmt.Sprint(n) }},
	} {
		b.Run(bb.name, func(b *testing.B) {
			apply := followRoutes(b, testPolicies(b))
			empty := liveHeap()
			var all []change.Change
			for n := range routes {
				all = append(all, routeWithStep(n, step, bb.tenant(n)))
			}

			apply(all...)
			used := liveHeap() - empty
			b.ReportAllocs()
			for i := 0; b.Loop(); i++ {
				apply(routeWithStep(0, step, bb.tenant(0), fmt.Sprint(i)))
			}

			b.ReportMetric(used/routes, "B/route")
		})
	}
}

// A policy that declares no traits gets the cautious treatment everywhere.
func TestZeroTraitsAreSafe(t *testing.T) {
	plainStep, cacheStep := resource.Step{Policy: "plain", Options: json.RawMessage(`{}`)}, resource.Step{
		Policy: "cache", Options: json.RawMessage(`{"ttl": "1h"}`),
	}

	// send returns the statuses of two equal requests, and how often the policy and the upstream have got one.
	send := func(ctx context.Context, steps ...resource.Step) string {
		p := testPolicies(t)
		s := p.chains
		if rehearsal.RunOf(ctx) != nil {
			s = s.ForRehearsal()
		}

		chain := &gateway.Chain{Steps: steps, IDs: make([]string, len(steps))}
		s.Keep([]*gateway.Chain{chain})
		defer s.Close()
		var statuses []int
		upstream := 0

		for range 2 {
			w := httptest.NewRecorder()
			r := caddyhttp.PrepareRequest(
				httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil), caddy.NewReplacer(), w, nil,
			)
			err := s.Serve(
				gateway.Match{Route: &gateway.Route{Route: new(router.Route), Chain: chain}}, w, r,
				caddyhttp.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) error {
					upstream++
					_, err := w.Write([]byte("hello"))
					return err
				}),
			)
			if err != nil {
				w.Code = request.StatusOf(err)
			}

			statuses = append(statuses, w.Code)
		}

		return fmt.Sprintf("%v, policy %d, upstream %d", statuses, countsOf(p.Values).served.Load(), upstream)
	}

	unset := plainStep
	unset.When = "int({header.X-Version}) > 1"
	run := rehearsal.NewRun(ratelimit.New(), new(rehearsal.Start))
	for _, tt := range []struct{ name, got, want string }{
		// It may have examined the client, and the response is not public.
		{"before a cache", send(t.Context(), plainStep, cacheStep), "[200 200], policy 2, upstream 2"},
		{"only a cache", send(t.Context(), cacheStep), "[200 200], policy 0, upstream 1"},
		{"after a cache", send(t.Context(), cacheStep, plainStep), "[200 200], policy 2, upstream 2"},
		{"undecidable condition", send(t.Context(), unset), "[400 400], policy 0, upstream 0"},
		{
			"rehearsal",
			send(run.AttachTo(t.Context()), plainStep),
			"[500 500], policy 0, upstream 0",
		},
		{"undecided", run.UndecidedReason(), "the policy plain may have side effects"},
	} {
		if tt.got != tt.want {
			t.Errorf("%s: got %q, want %q", tt.name, tt.got, tt.want)
		}
	}

	traits := policyinfo.TraitsOf("plain", plainStep.Options)
	if traits.Guard != policyinfo.UnknownGuard {
		t.Errorf("Guard of a policy without traits = %v, want UnknownGuard", traits.Guard)
	}
	if traits.NeverRewritesRequest {
		t.Error("NeverRewritesRequest of a policy without traits = true, want false")
	}
	if got := traits.Access.Loosened(`{"n":1}`, `{"n":2}`); !slices.Equal(got, []string{"n"}) {
		t.Errorf("loosened options after changing n = %v, want [n]", got)
	}
}
