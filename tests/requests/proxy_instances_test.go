package requests

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// ordersList is the path of the list that these tests use.
const ordersList = "/dgate/api/v1/instances/default/orders"

// updateOrdersInstances may be called on any goroutine.
func updateOrdersInstances(g *fixture.Gateway, method, field string, addresses ...string) {
	g.T.Helper()
	body, _ := json.Marshal(fields{field: append([]string{}, addresses...)})
	got, err := harness.Do(g.T.Context(), harness.Request{
		Method: method, URL: g.Admin + ordersList, Body: strings.NewReader(string(body)),
	})
	switch {
	case err != nil:
		g.T.Errorf("%s of %s to the instance list: %v", method, body, err)
	case got.Status != http.StatusOK:
		g.T.Errorf("%s of %s to the instance list: want 200, got %s", method, body, got)
	}
}

func newInstance(t *testing.T, name, kind string) (*harness.Upstream, string) {
	t.Helper()
	up := harness.NewUpstream(t, name, kind)
	_, address, _ := strings.Cut(up.URL, "://")
	return up, address
}

// An update fails no request to an instance that stays or drains, enters no history, and disturbs no candidate, cache
// or health state.
func TestInstanceUpdatesDisturbNothing(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	_, stays := newInstance(t, "stays", harness.HTTP)
	_, drains := newInstance(t, "drains", harness.HTTP)
	_, dead := newInstance(t, "dead", harness.Dead)
	g.Service("plain", fields{"instances": "orders", "retries": 0}, "http://localhost")
	g.Service("checked", fields{"instances": "orders", "proxy": fields{
		"stream_close_delay": "1ms", "health_checks": fields{"passive": fields{"fail_duration": "1h"}},
	}}, "http://localhost")

	g.Route("plain", "plain", "", nil)
	g.Route("checked", "checked", "", nil)
	g.Route("cached", "checked", "", fields{"use": []any{fields{"cache": fields{"ttl": "1h"}}}})
	canary := g.Try("canary=50&canaryBy=request", fixture.Operation{Kind: "service", Put: fields{
		"name": "plain", "urls": []string{"http://localhost/v2"}, "instances": "orders", "retries": 0,
	}})

	history := g.History(1)

	updateOrdersInstances(g, http.MethodPost, "add", drains)
	for range 40 { // the canary and the baseline each have their own entry
		g.Echo(harness.Request{URL: "/cached"})
	}

	streams := []*fixture.Flight{fixture.SocketFlight(g, "/plain"), fixture.SocketFlight(g, "/checked")}
	for _, stream := range streams {
		if err := <-stream.Begun; err != nil {
			t.Fatal(err)
		}
	}

	updateOrdersInstances(g, http.MethodPut, "addresses")
	g.ExpectStatus(g.Site+"/checked", http.StatusServiceUnavailable)
	updateOrdersInstances(g, http.MethodPut, "addresses", dead)
	g.ExpectStatus(g.Site+"/checked", http.StatusBadGateway)
	updateOrdersInstances(g, http.MethodPost, "add", stays)

	var updates sync.WaitGroup
	defer updates.Wait()
	for i := range 40 {
		updates.Go(func() { updateOrdersInstances(g, http.MethodPost, []string{"add", "remove"}[i%2], drains) })
		for _, route := range []string{"/plain", "/checked", "/plain", "/checked"} {
			if got := g.Do(harness.Request{Method: http.MethodPost, URL: route}); got.Status != http.StatusOK {
				t.Fatalf("POST %s during instance update %d: want 200, got %s", route, i, got)
			}
		}
		updates.Wait()
	}

	for route, want := range map[string]string{"/plain": "stays", "/checked": "stays", "/cached": "drains"} {
		for range 10 {
			if got := g.Echo(harness.Request{URL: route}).Upstream; got != want {
				t.Errorf("after the updates, %s has the response of the instance %q, want %q", route, got, want)
			}
		}
	}

	for _, stream := range streams {
		close(stream.Land)
		if err := <-stream.Landed; err != nil {
			t.Error(err)
		}
	}

	updateOrdersInstances(g, http.MethodPost, "add", drains)
	ejected := adminext.UpstreamHealth{URL: "http://localhost", Address: dead, Fails: 1}
	if got := serviceHealth(g, "checked").Upstreams; !slices.Contains(got, ejected) {
		t.Errorf("the health of %s is lost: %+v", dead, got)
	}
	if got := g.History(1); !slices.Equal(got, history) {
		t.Errorf("the history has grown from %d to %d", history, got)
	}

	promote := harness.Request{Method: http.MethodPost, URL: g.Admin + "/dgate/candidate/promote?id=" + canary.ID}
	if got := g.Do(promote); got.Status != http.StatusOK {
		t.Errorf("promoting the canary after the updates: want 200, got %s", got)
	}
}

func TestConcurrentInstanceUpdates(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("orders", fields{"instances": "orders"}, "http://localhost")
	var all, got []string
	for i := range 2010 {
		all = append(all, fmt.Sprintf("i%04d.test:80", i))
	}

	updateOrdersInstances(g, http.MethodPut, "addresses", all[:2000]...)
	var writers sync.WaitGroup
	for i := range 10 {
		writers.Go(func() { updateOrdersInstances(g, http.MethodPost, "remove", strings.ToUpper(all[i])) })
		writers.Go(func() { updateOrdersInstances(g, http.MethodPost, "add", all[2000+i]) })
	}

	writers.Wait()
	for _, up := range serviceHealth(g, "orders").Upstreams {
		got = append(got, up.Address)
	}
	if !slices.Equal(got, all[10:]) {
		t.Errorf("updates are lost: %v", got)
	}
}

func TestInstancesOutliveConfiguration(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.Replace(fixture.Caddyfile, "storage memory", ""))
	_, address := newInstance(t, "up", harness.HTTP)
	run := func(args ...string) string {
		t.Helper()
		out, err := g.Command(t.Context(), "dgate-cli", args...).CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
		return string(out)
	}

	apply := func(text string) {
		t.Helper()
		file := filepath.Join(g.Dir, "shop.yaml")
		if err := os.WriteFile(file, []byte("project: shop\nconsumers: [{name: a}]\n"+text), 0o600); err != nil {
			t.Fatal(err)
		}
		run("apply", "-f", file, "--prune")
	}

	serves := func() {
		t.Helper()
		g.WantText("echo", g.AwaitStatus(g.Site+"/a", http.StatusOK).Body, `"/v1/a"`, `"localhost"`)
	}
	g.WantText("add", run("instance", "add", "orders", address), "no service has instances=orders", `"added": 1`)
	g.WantText("repeat", run("instance", "add", "orders", address), `"added": 0`)
	apply("services: [{name: s, urls: [http://localhost/v1], instances: orders}]\n" +
		"routes: [{name: r, paths: [/a], service: s}]")
	serves()
	if out := run("export"); strings.Contains(out, address) || !strings.Contains(out, "instances: orders") {
		t.Errorf("export: want the name of the list orders without its address %s, got:\n%s", address, out)
	}

	apply("")
	g.ExpectStatus(g.Site+"/a", http.StatusNotFound)
	run("revert", fmt.Sprint(g.History(1)[0]))
	serves()
	backup := filepath.Join(g.Dir, "backup")
	run("backup", "-o", backup)
	run("instance", "remove", "orders", address)
	g.ExpectStatus(g.Site+"/a", http.StatusServiceUnavailable)
	g.WantText("health", run("service", "health", "s"), "the list of instances orders is empty")
	run("instance", "add", "orders", address)
	run("restore", backup, "--yes")
	serves()
	if err := g.Restart(); err != nil {
		t.Fatal(err)
	}

	serves()
	g.WantText("list", run("instance", "list"), address)
}

func TestInvalidInstances(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	for body, want := range map[string]string{
		`{}`:                                 "addresses is required",
		`{"add":[]}`:                         "invalid body",
		`{"addresses":["a:1","http://a:1"]}`: "addresses[1] must be a host and a port",
		`{"addresses":["a"]}`:                "addresses[0]",
		`{"addresses":["10.0.0.300:80"]}`:    "addresses[0]",
		`{"addresses":["unix//a.sock:80"]}`:  "addresses[0]",
		`{"addresses":["{env.A}:80"]}`:       "addresses[0]",
	} {
		got := g.Do(harness.Request{Method: http.MethodPut, URL: g.Admin + ordersList, Body: strings.NewReader(body)})
		if got.Status != http.StatusBadRequest || !strings.Contains(got.Body, want) {
			t.Errorf("PUT of the instance list %s: want 400 with %q, got %s", body, want, got)
		}
	}

	g.ExpectCLIError("name must begin", "instance", "list", "_")
	g.ExpectCLIError("namespace not found", "instance", "add", "a", "a:1", "--namespace", "none")
	g.ExpectCLIError("must be one URL", "service", "create", "a", "urls=http://a,http://b", "instances=a")
	g.ExpectCLIError("with discovery", "service", "create", "a", "urls=http://a", "instances=a", "discovery=dns")
}

// expectWarning runs a command, and checks whether its output names a rule.
func expectWarning(g *fixture.Gateway, rule string, want bool, args ...string) {
	g.T.Helper()
	out, err := g.Command(g.T.Context(), "dgate-cli", args...).CombinedOutput()
	if err != nil && !strings.Contains(string(out), "with --yes") {
		g.T.Errorf("dgate-cli %v: %v, want success or a request for --yes:\n%s", args, err, out)
	}
	if got := strings.Contains(string(out), rule); got != want {
		g.T.Errorf("dgate-cli %v warns of %s: %t, want %t:\n%s", args, rule, got, want, out)
	}
}

func TestRestoreKeepsInstances(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	backup := filepath.Join(g.Dir, "backup")
	g.Service("orders", fields{"instances": "orders"}, "http://localhost")

	has := func(want string) {
		t.Helper()
		if got := serviceHealth(g, "orders").Upstreams; len(got) != 1 || got[0].Address != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}

	updateOrdersInstances(g, http.MethodPut, "addresses", "old.test:80")
	g.CLI("backup", "-o", backup)
	updateOrdersInstances(g, http.MethodPut, "addresses", "new.test:80")
	g.CLI("restore", backup, "--yes")
	has("new.test:80")

	updateOrdersInstances(g, http.MethodPut, "addresses")
	g.CLI("restore", backup, "--yes")
	if got := serviceHealth(g, "orders").Upstreams; len(got) != 0 {
		t.Errorf("after a restore, an emptied list has %v, want no addresses", got)
	}

	// A gateway that replaces a lost one has no lists of its own.
	g = fixture.Start(t, fixture.Caddyfile)
	g.CLI("restore", backup, "--yes")
	has("old.test:80")
}

func TestWarningsAboutAddresses(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	apply := func(rule string, want bool, text string) {
		t.Helper()
		file := filepath.Join(g.Dir, "shop.yaml")
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		expectWarning(g, rule, want, "apply", "-f", file)
	}

	const service = "services: [{name: a, urls: [http://a], %s}, {name: b, urls: [http://b]}]"
	updateOrdersInstances(g, http.MethodPut, "addresses", "a.test:80")
	apply("no-instances", false, fmt.Sprintf(service, "instances: blue"))
	apply("no-instances", false, fmt.Sprintf(service, "instances: orders"))
	expectWarning(g, "no-instances", true, "rollback", "service", "a", "--dry-run")
	expectWarning(g, "no-instances", true, "revert", fmt.Sprint(g.History(1)[0]), "--dry-run")
	expectWarning(g, "no-instances", true, "instance", "remove", "orders", "a.test:80")
	apply("no-instances", false, fmt.Sprintf(service, "retries: 1"))
	apply("no-instances", true, fmt.Sprintf(service, "instances: blue"))
}

// A new instance is a last resort until its first check, and a removed one is shown until it has drained.
func TestInstancesJoinAndDrain(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	_, old := newInstance(t, "old", harness.HTTP)
	starting := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/health" {
			<-t.Context().Done()
		}
		w.WriteHeader(http.StatusTeapot)
	}))
	t.Cleanup(starting.Close)
	updateOrdersInstances(g, http.MethodPost, "add", old)
	g.Service("orders", fields{"instances": "orders", "proxy": fields{
		"health_checks": fields{"active": fields{"uri": "/health", "timeout": "10m"}},
	}}, "http://localhost")

	g.Route("orders", "orders", "", nil)
	stream := fixture.SocketFlight(g, "/orders")
	if err := <-stream.Begun; err != nil {
		t.Fatal(err)
	}

	updateOrdersInstances(g, http.MethodPost, "add", starting.Listener.Addr().String())
	for range 4 {
		g.ExpectStatus(g.Site+"/orders", http.StatusOK)
	}
	updateOrdersInstances(g, http.MethodPost, "remove", old)
	g.ExpectStatus(g.Site+"/orders", http.StatusTeapot)
	g.Route("other", "orders", "", nil)
	if got := serviceHealth(g, "orders").Draining; got[old] == 0 {
		t.Errorf("draining: %v, want %s", got, old)
	}

	close(stream.Land)
	if err := <-stream.Landed; err != nil {
		t.Error(err)
	}
	if err := harness.Await(func() error {
		if got := serviceHealth(g, "orders").Draining; len(got) > 0 {
			return fmt.Errorf("still draining: %v", got)
		}
		return nil
	}); err != nil {
		t.Error(err)
	}
}
