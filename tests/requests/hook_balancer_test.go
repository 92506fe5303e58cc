package requests

import (
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// preferListed returns the addresses in the header X-To.
const preferListed = `export const fetchUpstream = (ctx) =>
	ctx.request().headers.get("X-To").split(" ").filter(Boolean)`

func TestPreferredAddresses(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		a, b, down, foreign := ups["a"].URL, ups["b"].URL, "http://"+ports.Free(t), ups["own"].URL
		first := fields{"load_balancing": fields{"selection_policy": fields{"policy": "first"}}}

		for _, settings := range []fields{{"retryOn": []int{503}}, {"retryOn": []int{503}, "proxy": first}} {
			g.Service("app", settings, a, down, b)
			g.Route("r", "app", preferListed, nil)
			for _, tt := range []struct {
				list []string
				want string
			}{
				{[]string{b, a}, "b"},
				{[]string{a, down, b}, "a"},
				{[]string{down, a, b}, "a"},
				{[]string{down, down, b, a}, "b"},
				{[]string{b + "/", a}, "b"},
				{[]string{foreign, b}, "b"},
			} {
				for range 2 {
					req := sentTo(strings.Join(tt.list, " "), "/r/x")
					req.Method, req.Body = http.MethodPost, strings.NewReader("order")
					e := g.Echo(req)
					if e.Upstream != tt.want {
						t.Errorf("POST preferring %v reached upstream %s, want %s", tt.list, e.Upstream, tt.want)
					}
					if e.Body != "order" {
						t.Errorf(`POST preferring %v arrived with the body %q, want "order"`, tt.list, e.Body)
					}
					if e.Path != "/x" {
						t.Errorf("POST preferring %v arrived at %s, want /x", tt.list, e.Path)
					}
				}
			}

			before := ups["a"].Requests() + ups["b"].Requests()
			g.Expect("503 GET /r X-To=\n503 GET /r X-To=" + foreign + "\n502 GET /r X-To=" + down)
			if ups["a"].Requests()+ups["b"].Requests() != before || ups["own"].Requests() > 0 {
				t.Error("an unlisted address was tried")
			}
		}

		if err := g.AwaitLog(`service app does not have the one at index 0`); err != nil {
			t.Error(err)
		}
		if got := g.Do(sentTo(b+" "+a, "/r?status=503")); !strings.Contains(got.Body, `"a"`) {
			t.Errorf("retry after a 503 from b = %s, want the response of a, the next in the list", got)
		}

		g.Route("cached", "app", "", fixture.Use(fields{"module": "r"}, fixture.With("cache", fields{})))
		before := ups["b"].Requests()
		for _, name := range []string{"a", "b", "b"} {
			e := g.Echo(sentTo(ups[name].URL, "/cached?header=Cache-Control:public,max-age=600"))
			if e.Upstream != name {
				t.Errorf("the cache has served %s for %s", e.Upstream, name)
			}
		}

		if n := ups["b"].Requests() - before; n != 1 {
			t.Errorf("%d requests have passed the cache, want 1", n)
		}
	})
}

func TestCacheIgnoresOrderOfFallbacks(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	a, b, c := ups["a"].URL, ups["b"].URL, ups["own"].URL
	g.Service("app", nil, a, b, c)
	g.Route("r", "app", preferListed, nil)
	g.Route("cached", "app", "", fixture.Use(fields{"module": "r"}, fixture.With("cache", fields{})))

	for _, tt := range []struct {
		list []string
		hit  bool
	}{
		{[]string{a, b, c}, false},
		{[]string{a, c, b}, true},
		{[]string{b, a, c}, false},
		{[]string{a, b}, false},
	} {
		before := ups["a"].Requests() + ups["b"].Requests()
		g.Echo(sentTo(strings.Join(tt.list, " "), "/cached?header=Cache-Control:public,max-age=600"))
		if hit := ups["a"].Requests()+ups["b"].Requests() == before; hit != tt.hit {
			t.Errorf("%v: hit is %t, want %t", tt.list, hit, tt.hit)
		}
	}
}

func TestResentRequestFollowsList(t *testing.T) {
	t.Parallel()
	fixture.InBothForms(t, func(t *testing.T) {
		t.Parallel()
		g, ups := startTenants(t)
		g.Service("app", nil, ups["a"].URL, ups["b"].URL)
		g.Route("r", "app", `import { service } from "dgate";
		export const responseModifier = (ctx) => service(ctx.queryParam("again")).fetch(ctx.request());
		`+preferListed, nil)

		for service, want := range map[string]string{"app": "b", "a": "a"} {
			for range 2 {
				if e := g.Echo(sentTo(ups["b"].URL, "/r/x?again="+service)); e.Upstream != want {
					t.Errorf("service %s: the request was resent to %s, want %s", service, e.Upstream, want)
				}
			}
		}
	})
}

func TestBalancerSeesInstances(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	g.Put("secret", "key", fields{"data": "k1"})
	g.Service("app", fields{"instances": "app", "credential": fields{"secret": "key"}}, "http://app.test/base")
	const head = `export const fetchUpstream = (ctx) => ctx.service().targets()`
	g.Route("all", "app", head, nil)
	g.Route("one", "app", head+"[0]", nil)
	g.Route("edit", "app", head+".sort()", nil)
	g.Route("hole", "app", head+".map(() => {})", nil)
	g.Expect("503 GET /all")

	for _, name := range []string{"a", "b"} {
		address := strings.TrimPrefix(ups[name].URL, "http://")
		g.CLI("instance", "add", "app", address)
		g.AwaitStatus(g.Site+"/all", http.StatusOK)
		for path, host := range map[string]string{"/all/x": "app.test", "/one/x": address} {
			e := g.Echo(harness.Request{URL: path})
			got := strings.Join([]string{e.Upstream, e.Host, e.Path, e.Headers["Authorization"]}, " ")
			if want := name + " " + host + " /base/x Bearer k1"; got != want {
				t.Errorf("%s: got %q, want %q", path, got, want)
			}
		}

		g.CLI("instance", "remove", "app", address)
		g.AwaitStatus(g.Site+"/all", http.StatusServiceUnavailable)
	}

	g.CLI("instance", "add", "app", ups["a"].URL[len("http://"):], ups["b"].URL[len("http://"):])
	g.AwaitStatus(g.Site+"/all", http.StatusOK)
	g.Expect("500 GET /edit\n500 GET /hole")

	reversed := fixture.Operation{Kind: "module", Put: fields{"name": "all", "payload": []byte(head + ".toReversed()")}}
	id := g.Try("rehearse=1h", reversed).ID
	g.Expect("200 GET /all")
	r := g.AwaitReport(id, func(r *candidate.Report) bool { return r.Decided+fixture.Undecided(r) == 1 })
	if r.Decided != 1 || r.Impact == "" {
		t.Errorf("the rehearsal misses the new order: %s", fixture.OutcomeOf(r))
	}
}

func TestResentRequestHasHostAndPrefix(t *testing.T) {
	t.Parallel()
	g, ups := startTenants(t)
	own := strings.TrimPrefix(ups["a"].URL, "http://")
	for _, tt := range []struct {
		preserve          bool
		edit, input, want string
	}{
		{true, ``, `q`, "shop.test /x /r"},
		{false, ``, `q`, own + " /x /r"},
		{false, `q.host = "b.test"`, `q`, "b.test /x /r"},
		{true, `q.path = "/y"`, `q`, "shop.test /y "},
		{true, ``, `"/z", q`, own + " /z "},
	} {
		g.Route("r", "a", `import { service } from "dgate";
		export function responseModifier(ctx) {
			const q = ctx.request(); `+tt.edit+`; return service("a").fetch(`+tt.input+`);
		}`, fields{"forwardPrefix": true, "preserveHost": tt.preserve})
		e := g.Echo(sentTo("", "/r/x", "Host: shop.test", "X-Forwarded-Prefix: /claimed"))
		if got := e.Host + " " + e.Path + " " + e.Headers["X-Forwarded-Prefix"]; got != tt.want {
			t.Errorf("%+v: got %q", tt, got)
		}
	}
}
