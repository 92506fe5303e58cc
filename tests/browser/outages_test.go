package browser

import (
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const listedOutages = `[...document.querySelectorAll(".outages b")].map((e) => e.textContent).sort().join()`

// Routes that fail with 4xx are outages, but a scanner's requests are not. Their causes may be older changes.
func TestOutages(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	const round, acmeKey = 20, "acme-0123456789abcdefghij"
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	urls := `{"urls": ["` + harness.NewUpstream(t, "up", harness.HTTP).URL + `"]`

	for _, r := range [][3]string{
		{"secret", "billing", `{"data": "expires soon"}`},
		{"service", "billing", urls + `, "credential": {"secret": "billing"}}`},
		{"service", "app", urls + `}`},
		{"consumer", "globex", `{}`},
		{"consumer", "acme", `{}`},
		{"key", "globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"key", "acme", `{"consumer": "acme", "value": "` + acmeKey + `"}`},
		{"route", "site", `{"paths": ["/*"], "service": "app"}`},
		{"route", "pay", `{"paths": ["/pay"], "service": "billing"}`},
		{"route", "moved", `{"paths": ["/moved"], "service": "app"}`},
		{"route", "admin", `{"paths": ["/admin"], "service": "app", "use": [{"key-auth": {}}]}`},
		{"route", "keyed", `{"paths": ["/keyed"], "service": "app", "use": [{"key-auth": {}}]}`},
		{"route", "quota", `{"paths": ["/quota"], "service": "app"}`},
		{"route", "quota", `{"paths": ["/quota"], "service": "app",
			"use": [{"key-auth": {}}, {"rate-limit": {"limit": 20, "window": "24h"}}]}`},
	} {
		put(t, c, r[0]+"/default/"+r[1], r[2])
	}

	nextBar(t, c)
	for _, path := range []string{"/home", "/pay", "/keyed", "/keyed", "/quota"} {
		send(t, c, round, path, shopKey, http.StatusOK)
	}
	nextBar(t, c)
	put(t, c, "key/default/acme", `{"consumer": "acme", "value": "`+acmeKey+`", "expiresAt": "2020-01-01T00:00:00Z"}`)
	put(t, c, "consumer/default/unrelated", `{}`)

	for i := range round {
		send(t, c, 1, "/home", "", http.StatusOK)
		send(t, c, 3, fmt.Sprintf("/probe%d.php?status=404", i), "", http.StatusNotFound)
		send(t, c, 1, "/admin", "", http.StatusUnauthorized)
		send(t, c, 1, "/pay?status=401", "", http.StatusUnauthorized)
		send(t, c, 1, "/moved?status=404", "", http.StatusNotFound)
		send(t, c, 1, "/keyed", shopKey, http.StatusOK)
		send(t, c, 1, "/keyed", acmeKey, http.StatusUnauthorized)
		send(t, c, 1, "/quota", shopKey, http.StatusTooManyRequests)
	}

	p := openConsole(t, b, c.Site)
	p.await(listedOutages + ` === "keyed,moved,pay,quota"`)
	p.see(".totals .bad", "160")
	p.see(".upstreams", "billingresponds 401")

	p.press(".outages .entry", "401 from service billing")
	p.see(".last-changes", "last change of secret billing")
	p.press(".outages .entry", "keyed")
	p.see(".began ~ .changes li:first-child", "changed key default/acme")
	p.press(".outages .entry", "quota")
	p.see(".last-changes li:first-child", "changed route default/quota")
	p.see(".last-changes", "last change of service app")
	p.see(".last-changes", "last change of consumer globex")

	nextBar(t, c)
	send(t, c, 2*round, "/pay", "", http.StatusOK)
	p.show("#/overview/15m")
	p.await(listedOutages + ` === "keyed,moved,quota"`)
}

// Neither routine failures nor a scanner hide an outage, and unrelated changes do not hide its cause.
func TestOutagesAmongNoise(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	const guarded = 10
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	price := moduleOf(`import { vat } from "rates"; export const requestHandler = () => Response.json(vat.eur);`)

	for _, r := range [][2]string{
		{"service/default/app", `{"urls": ["` + harness.NewUpstream(t, "up", harness.HTTP).URL + `"]}`},
		{"secret/default/token", `{"data": "first"}`},
		{"module/default/rates", moduleOf(`export const vat = { eur: 19 };`)},
		{"module/default/price", `{"imports": ["rates"], ` + price[1:]},
		{"route/default/price", `{"paths": ["/price"], "use": [{"module": "price"}]}`},
		{"route/default/home", `{"paths": ["/home"], "service": "app"}`},
		{"route/default/docs", `{"paths": ["/docs"], "service": "app"}`},
		{"route/default/flaky", `{"paths": ["/flaky"], "service": "app", "use": [{"key-auth": {}}]}`},
		{"consumer/default/globex", `{}`},
		{"key/default/globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
	} {
		put(t, c, r[0], r[1])
	}

	for i := range guarded {
		route := fmt.Sprintf(`{"paths": ["/admin%d"], "service": "app", "use": [{"key-auth": {}}]}`, i)
		put(t, c, fmt.Sprint("route/default/admin", i), route)
	}
	nextBar(t, c)
	send(t, c, 600, "/home", "", http.StatusOK)
	send(t, c, 30, "/price", "", http.StatusOK)
	send(t, c, 60, "/docs", "", http.StatusOK)
	send(t, c, 3, "/flaky", shopKey, http.StatusOK) // too few to say that it usually succeeds
	nextBar(t, c)
	for i := range guarded {
		send(t, c, 5, fmt.Sprint("/admin", i), "", http.StatusUnauthorized)
	}

	put(t, c, "module/default/rates", moduleOf(`export const vat = null;`))
	put(t, c, "route/default/docs", `{"paths": ["/dosc"], "service": "app"}`)
	put(t, c, "consumer/default/unrelated", `{}`)
	for range 30 {
		send(t, c, 20, "/home", "", http.StatusOK)
		send(t, c, 3, "/flaky", shopKey, http.StatusOK)
		send(t, c, 1, "/flaky?status=400", shopKey, http.StatusBadRequest)
		send(t, c, 1, "/price", "", http.StatusInternalServerError)
		send(t, c, 1, "/docs", "", http.StatusNotFound)
	}

	p := openConsole(t, b, c.Site)
	p.await(listedOutages + ` === "(no route),price"`)
	p.press(".outages b", "price")
	p.see(".began ~ .changes li:first-child", "last change of module rates")
	p.see(".last-changes", "secret default/token")
	p.press(".outages b", "(no route)")
	p.see(".causes li:first-child", "no route for /docs")
	p.see(".began ~ .changes li:first-child", "changed route default/docs")
}

func TestOutagesNameTheirCause(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	url := harness.NewUpstream(t, "up", harness.HTTP).URL

	for _, r := range [][2]string{
		{"service/default/stable", `{"urls": ["` + url + `"]}`},
		{"service/default/next", `{"urls": ["` + url + `?status=500"]}`},
		{"service/default/pods", `{"urls": ["` + url + `"], "instances": "pods"}`},
		{"route/default/empty", `{"paths": ["/empty"], "service": "pods"}`},
		{"route/default/split", `{"paths": ["/split"],
			"split": [{"service": "stable", "weight": 1}, {"service": "next", "weight": 1}]}`},
		{"route/default/keyed", `{"paths": ["/keyed"], "service": "stable", "use": [{"key-auth": {}}]}`},
		{"consumer/default/globex", `{"suspended": true}`},
		{"key/default/globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"namespace/default", `{"use": [{"ip": {"deny": ["192.0.2.1"]}}]}`},
	} {
		put(t, c, r[0], r[1])
	}

	nextBar(t, c) // in a step with only a few requests, the split could seem to have recovered
	for _, path := range []string{"/split", "/empty", "/keyed"} {
		for range 60 {
			request := harness.Request{URL: c.Site + path, Header: http.Header{"X-Api-Key": {shopKey}}}
			if _, err := harness.Do(t.Context(), request); err != nil {
				t.Fatal(err)
			}
		}
	}

	p := openConsole(t, b, c.Site)
	for route, want := range map[string][2]string{
		"split": {"Service next", "service next"},
		"empty": {"pods is empty", "service pods"},
		"keyed": {"Consumer globex", "consumer globex"},
	} {
		p.press(".outages b", route)
		p.see(".causes li", want[0])
		p.see(".inspector", "last change of "+want[1])
		p.see(".inspector", "last change of namespace default")
	}
}

// startMember starts a node of a cluster, with the console on HTTP_PORT. join is its subdirective join, or "".
func startMember(t *testing.T, name, region, join string) *harness.Caddy {
	t.Helper()
	c := harness.New(t, harness.Replace(harness.DefaultCaddyfile, "dgate {", `dgate {
		env REGION
		cluster {
			node_name `+name+`
			secret "two nodes of one cluster"
			listen {$RAFT_ADDR}
			`+join+`
		}`)+"http://:{$HTTP_PORT} {\ndgate_admin\n}")

	c.Setenv("REGION", region)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	return c
}

func TestConsoleMarksPartialUsage(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	one := startMember(t, "gw1", "", "")
	put(t, one, "consumer/default/ada", `{}`)
	put(t, one, "route/default/api", `{"paths": ["/api"], "use": [{"key-auth": {}},
		{"rate-limit": {"name": "api", "limit": 5, "window": "month"}}, {"caddy": "respond ok"}]}`)

	two := startMember(t, "gw2", "", "join "+one.Raft)
	if err := harness.Await(func() error {
		got, err := harness.Get(two.Site + "/api")
		if err == nil && got.Status != http.StatusUnauthorized {
			err = fmt.Errorf("gw2 lacks the route: %s", got)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	if err := two.Kill(); err != nil {
		t.Fatal(err)
	}

	p := openConsole(t, b, "http://127.0.0.1:"+one.Env()["HTTP_PORT"])
	p.show("#/consumer/default/ada")
	p.see("[aria-label=Usage]", "0 of 5 requests per month")
	p.see("[aria-label=Usage] .warn", "Incomplete: no data from gw2.")
	p.show("#/consumer")
	p.see(".warn", "No data from gw2.")
}

func TestFailuresOfOneNode(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)

	one := startMember(t, "gw1", "eu", "")
	put(t, one, "module/default/region", moduleOf(
		`export const requestHandler = () => new Response(process.env.REGION[0].toUpperCase());`,
	))
	put(t, one, "route/default/region", `{"paths": ["/region"], "modules": ["region"]}`)
	two := startMember(t, "gw2", "", "join "+one.Raft)
	if err := harness.Await(func() error {
		got, err := harness.Get(two.Site + "/region")
		if err == nil && got.Status != http.StatusInternalServerError {
			err = fmt.Errorf("gw2 lacks the route: %s", got)
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}

	for range 10 {
		send(t, one, 1, "/region", "", http.StatusOK)
		send(t, two, 1, "/region", "", http.StatusInternalServerError)
	}
	p := openConsole(t, b, "http://127.0.0.1:"+one.Env()["HTTP_PORT"])
	p.press(".outages .entry", "only gw2")
	p.press(".causes .entry", "Node only gw2")
	p.see(".inspector .facts", "Nodegw2")
	p.show("#/live")
	p.see(".clustered .row", "gw2")
}

// Clients notice none of these problems, so the overview must show them.
func TestHiddenFailures(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	must := func(errs ...error) {
		t.Helper()
		if err := errors.Join(errs...); err != nil {
			t.Fatal(err)
		}
	}

	const working = "export const requestModifier = () => {};"
	script := filepath.Join(t.TempDir(), "hook.ts")
	must(os.WriteFile(script, []byte(working), 0o600))
	file := harness.Replace(consoleFile, "dgate_admin\n", "dgate_admin\ndgate_js /js "+script+" {\nwatch\n}\n")
	c := harness.Start(t, file)
	must(os.WriteFile(script, []byte("export const ="), 0o600), c.AwaitLog("keeping the previous version"))
	put(t, c, "service/default/main", `{"urls": ["`+harness.NewUpstream(t, "main", harness.Dead).URL+`"]}`)
	put(t, c, "service/default/spare", `{"urls": ["`+harness.NewUpstream(t, "spare", harness.HTTP).URL+`"]}`)
	put(t, c, "route/default/chat", `{"paths": ["/v1/*"], "methods": ["POST"], "service": "main",
		"use": [{"llm": {"models": {"fast": [{}, {"service": "spare"}]}}}]}`)

	_, err := harness.Do(t.Context(), harness.Request{
		Method: "POST", URL: c.Site + "/v1/chat/completions", Body: strings.NewReader(`{"model": "fast"}`),
		Header: http.Header{"Content-Type": {"application/json"}},
	})
	must(err, harness.Put(c.Admin+"/dgate/candidate?canary=5%25", `{"operations": [
		{"kind": "route", "put": {"name": "tried", "paths": ["/tried"], "service": "spare"}}]}`))
	put(t, c, "route/default/tried", `{"paths": ["/other"], "service": "spare"}`)
	put(t, c, "instances/default/pods", `{"addresses": ["127.0.0.1:8001"]}`)
	put(t, c, "instances/default/pods", `{"addresses": ["127.0.0.1:8002"]}`)

	p := openConsole(t, b, c.Site)
	p.see(".tasks", "llm fast of mainfailing")
	p.see(".tasks", "hook.tsfailing")

	// The canary is aborted at once, so its task may be over.
	if events := p.fetch("stats/events", "{}"); !strings.Contains(events, "ignoring the candidate") {
		t.Errorf("no event for the candidate: %s", events)
	}
	p.see(".recent", "added 127.0.0.1:8002; removed 127.0.0.1:8001")
	must(os.WriteFile(script, []byte(working), 0o600), c.AwaitLog("reloaded the changed files"))
	p.show("#/overview/15m")
	p.see(".tasks", "llm fast")
	p.await(`!document.querySelector(".tasks").textContent.includes("hook.ts")`)
}

// A service that only a module calls can be failing. A deleted route is not, nor is one where a consumer's 404s come on
// top of the usual successes.
func TestOutagesOfServices(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	url := harness.NewUpstream(t, "up", harness.HTTP).URL
	instances := func(url string) string { return `{"addresses": ["` + strings.TrimPrefix(url, "http://") + `"]}` }

	for _, r := range [][2]string{
		{"service/default/app", `{"urls": ["` + url + `"]}`},
		{"service/default/sessions", `{"urls": ["` + url + `"]}`},
		{"instances/default/pods", instances(url)},
		{"service/default/cart", `{"urls": ["` + url + `"], "instances": "pods"}`},
		{"module/default/login", moduleOf(`import { service } from "dgate";
			export const authenticate = async () => (await service("sessions").fetch("/?status=503")).ok;`)},
		{"consumer/default/globex", `{}`},
		{"key/default/globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"route/default/files", `{"paths": ["/files"], "service": "app", "use": [{"key-auth": {}}]}`},
		{"route/default/me", `{"paths": ["/me"], "service": "app", "use": [{"authenticate": {"module": "login"}}]}`},
		{"route/default/old", `{"paths": ["/old"], "service": "sessions"}`},
		{"route/default/cart", `{"paths": ["/cart"], "service": "cart"}`},
	} {
		put(t, c, r[0], r[1])
	}

	nextBar(t, c)
	send(t, c, 30, "/files", shopKey, http.StatusOK)
	send(t, c, 30, "/cart", "", http.StatusOK)
	nextBar(t, c)
	put(t, c, "instances/default/pods", instances(harness.NewUpstream(t, "wrong", harness.HTTP).URL))
	put(t, c, "consumer/default/unrelated", `{}`)

	for range 30 {
		send(t, c, 2, "/files", shopKey, http.StatusOK)
		send(t, c, 3, "/files?status=404", shopKey, http.StatusNotFound)
		send(t, c, 1, "/cart?status=500", "", http.StatusInternalServerError)
		send(t, c, 1, "/me", "", http.StatusUnauthorized)
	}

	p := openConsole(t, b, c.Site)
	p.see(".upstreams", "sessionsfailing")
	p.press(".outages b", "cart")
	p.see(".began ~ .changes li:first-child", "instances pods")
	if got := p.fetch("stats/failures?route=me", "{}"); !strings.Contains(got, "rejected the credentials") {
		t.Errorf("reason for false: %s", got)
	}

	send(t, c, 10, "/old?status=500", "", http.StatusInternalServerError)
	p.show("#/overview/15m")
	p.await(listedOutages + ` === "cart,old"`)
	deletion := harness.Request{Method: http.MethodDelete, URL: c.Admin + "/dgate/api/v1/route/default/old"}
	if _, err := harness.Do(t.Context(), deletion); err != nil {
		t.Fatal(err)
	}

	p.show("#/overview/1h")
	p.await(listedOutages + ` === "cart"`)
}
