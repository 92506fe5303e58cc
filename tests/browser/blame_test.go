package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// The panel of a route begins with the change that its failures followed.
func TestOverviewBlame(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	const key = "globex-0123456789abcdefgh"
	upstream := harness.NewUpstream(t, "up", harness.HTTP).URL
	put(t, c, "service/default/api", fmt.Sprintf(`{"urls": [%q]}`, upstream))
	put(t, c, "service/default/shop", fmt.Sprintf(`{"urls": [%q]}`, upstream))
	put(t, c, "module/default/prices", moduleOf(`export const requestModifier = () => {};`))
	put(t, c, "secret/default/signing", `{"data": "0123456789abcdef0123456789abcdef"}`)
	put(t, c, "consumer/default/globex", `{}`)
	put(t, c, "key/default/globex", `{"consumer": "globex", "value": "`+key+`"}`)
	put(
		t, c, "route/default/checkout",
		`{"paths": ["/checkout"], "methods": ["GET"], "service": "shop", "modules": ["prices"]}`,
	)
	put(
		t, c, "route/default/keyed",
		`{"paths": ["/keyed"], "methods": ["GET"], "service": "api", "use": [{"key-auth": {}}]}`,
	)
	put(
		t, c, "route/default/signed",
		`{"paths": ["/signed"], "methods": ["GET"], "service": "api", "use": [{"jwt": {"secret": "signing"}}]}`,
	)

	put(t, c, "key/default/globex", `{"consumer": "globex", "value": "`+key+`-new"}`)
	put(t, c, "secret/default/signing", `{"data": "fedcba9876543210fedcba9876543210"}`)
	put(t, c, "secret/default/unrelated", `{"data": "x"}`)
	put(
		t, c, "module/default/prices",
		moduleOf(`export const requestModifier = () => { throw new Error("no price list"); };`),
	)
	send(t, c, 2, "/keyed", key, http.StatusUnauthorized)
	send(t, c, 2, "/signed", "", http.StatusUnauthorized)
	send(t, c, 1, "/nowhere", "", http.StatusNotFound)
	send(t, c, 20, "/checkout", "", http.StatusInternalServerError)
	put(t, c, "service/default/shop", fmt.Sprintf(`{"urls": [%q], "tags": ["harmless"]}`, upstream))
	send(t, c, 1020, "/checkout", "", http.StatusInternalServerError)

	p := openConsole(t, b, c.Site)
	for route, change := range map[string]string{
		"keyed": "key default/globex", "signed": "secret default/signing", "checkout": "module default/prices",
	} {
		p.press(".ranking.routes button", route)
		p.see(".inspector .changes li:first-child", "changed "+change)
		p.see(".inspector .changes li:first-child", "last change that affects "+route)
	}
	p.press(".ranking.routes button", "checkout")
	p.see(".inspector .changes li:last-child", "changed service default/shop")
	p.see(".inspector .changes li:last-child", "after the failures began")
	p.see(".causes li", "Stored details")

	// The mouse is on Live's list before the stored requests arrive.
	p.run(`{
		const send = fetch, held = new Promise((go) => (globalThis.release = go));
		globalThis.fetch = async (url, options) => (url.pathname.endsWith("/failures") && await held, send(url, options));
		"";
	}`)
	p.press(".ranking.routes a", "(no route)")
	p.see(".live .head", "since the console was opened")
	p.run(
		`(document.querySelector(".live .list-head + *").dispatchEvent(new PointerEvent("pointerenter", { pointerType: "mouse" })), "")`,
	)
	p.see(".live .pause", "Paused")
	p.run(`(release(), "")`)
	p.see(".live .row", "/nowhere")

	p.show("#/overview/start")
	p.await(`document.querySelector("[name=name]")?.value === "api-2"`)
}

// The cause may be a resource that the failing route does not name.
func TestIndirectBlame(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	upstream := harness.NewUpstream(t, "up", harness.HTTP).URL
	urls := fmt.Sprintf(`"urls": [%q]`, upstream)
	broken := moduleOf(`export const requestModifier = () => { throw new Error("no price list"); };`)
	put(t, c, "secret/default/settings", `{"data": "{}"}`)
	put(t, c, "module/default/step", moduleOf(`export const requestModifier = () => {};`))
	put(t, c, "module/default/broken", broken)
	put(t, c, "module/default/reader", moduleOf(`import { getSecret } from "dgate/secret";
		export const requestModifier = () => { JSON.parse(getSecret("settings")); };`))
	put(t, c, "module/default/caller", moduleOf(`import { service } from "dgate";
		export const requestModifier = async () => { await service('users').fetch("/"); };`))
	put(t, c, "service/default/app", `{`+urls+`}`)
	put(t, c, "service/default/users", `{`+urls+`}`)
	put(t, c, "service/default/stepped", `{`+urls+`, "use": [{"module": "step"}]}`)
	cases := []struct{ route, fields, resource, body, reason string }{
		{
			"reads",
			`"service": "app", "modules": ["reader"]`,
			"secret/default/settings",
			`{"data": "<"}`,
			"is not valid JSON",
		},
		{
			"calls",
			`"service": "app", "modules": ["caller"]`,
			"service/default/users",
			`{` + strings.Replace(urls, "http", "https", 1) + `}`,
			"service users: …",
		},
		{"steps", `"service": "stepped"`, "module/default/step", broken, "no price list"},
		{"inherits", `"service": "app"`, "namespace/default", `{"use": [{"module": "broken"}]}`, "no price list"},
	}
	for _, tc := range cases {
		put(t, c, "route/default/"+tc.route, `{"paths": ["/`+tc.route+`"], `+tc.fields+`}`)
		send(t, c, 1, "/"+tc.route, "", http.StatusOK)
		put(t, c, tc.resource, tc.body)
		put(t, c, "secret/default/after-"+tc.route, `{"data": "x"}`)
		send(t, c, 5, "/"+tc.route, "", http.StatusInternalServerError)
	}
	p := openConsole(t, b, c.Site)
	for _, tc := range cases {
		p.press(".ranking.routes button", tc.route)
		p.see(".inspector .changes li:first-child", "changed "+strings.Replace(tc.resource, "/", " ", 1))
		p.see(".causes li", tc.reason)
	}
}

// Requests fail on a wider route, because their own no longer matches.
func TestReroutedBlame(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "service/default/app", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))
	route := func(name, fields string) { put(t, c, "route/default/"+name, `{"service": "app", `+fields+`}`) }
	edits := map[string]string{
		"moved": `"paths": ["/elsewhere"]`, "narrowed": `"paths": ["/narrowed/a/{id}"], "methods": ["POST"]`,
	}
	route("other", `"paths": ["/other"]`)
	for name, edit := range edits {
		route(name+"-item", `"paths": ["/`+name+`/a/{id}"]`)
		route(name, `"paths": ["/`+name+`/*"], "use": [{"key-auth": {}}]`)
		route(name+"-item", edit)
		route("other", `"paths": ["/other/`+name+`"]`)
		send(t, c, 5, "/"+name+"/a/7", "", http.StatusUnauthorized)
	}
	p := openConsole(t, b, c.Site)
	for name := range edits {
		p.press(".ranking.routes button", name)
		p.see(".inspector .changes li:first-child", "changed route default/"+name+"-item")
	}
}

// An unrelated change of the same kind follows each cause.
func TestBlameSkipsUnrelatedEdits(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	const key = "globex-0123456789abcdefgh"
	put(t, c, "namespace/default", `{"strictPaths": true}`)
	put(t, c, "service/default/app", fmt.Sprintf(`{"urls": [%q]}`, harness.NewUpstream(t, "up", harness.HTTP).URL))
	put(t, c, "consumer/default/globex", `{}`)
	put(t, c, "key/default/globex", `{"consumer": "globex", "value": "`+key+`"}`)
	route := func(name, fields string) { put(t, c, "route/default/"+name, `{"service": "app", `+fields+`}`) }
	route("other", `"paths": ["/other"]`)
	route("site", `"paths": ["/site/*"]`)
	route("either", `"paths": ["/either"], "use": [{"auth": {"any": [{"key-auth": {}}]}}]`)

	remove(t, c, "key/default/globex")
	route("admin", `"paths": ["/site/admin/*"], "use": [{"key-auth": {}}]`)
	put(t, c, "consumer/default/globex", `{"plan": "gold"}`)
	route("other", `"paths": ["/another"]`)
	send(t, c, 5, "/either", key, http.StatusUnauthorized)
	send(t, c, 5, "/site/admin", "", http.StatusBadRequest)
	send(t, c, 5, "/another?status=429", "", http.StatusTooManyRequests)

	p := openConsole(t, b, c.Site)
	for name, change := range map[string]string{
		"either": "deleted key default/globex", "site": "created route default/admin",
	} {
		p.press(".ranking.routes button", name)
		p.see(".inspector .changes li:first-child", change)
	}
	p.press(".ranking.routes button", "other")
	p.see(".causes li", "Response from")
}

// No route matches after a change.
func TestUnroutedBlame(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	var many strings.Builder // more than the history lists
	for i := range 101 {
		fmt.Fprintf(&many, `{"kind": "consumer", "put": {"name": "c%d"}},`, i)
	}
	for change, operations := range map[string]string{
		"created consumer": many.String() + `{"kind": "route", "delete": {"namespace": "default", "name": "shop"}}`,
		"created domain":   `{"kind": "domain", "put": {"name": "shop", "patterns": ["shop.test"]}}`,
	} {
		c := harness.Start(t, consoleFile)
		put(t, c, "route/default/shop", `{"paths": ["/shop"]}`)
		put(t, c, "route/default/other", `{"paths": ["/other"]}`)
		a, err := harness.Do(t.Context(), harness.Request{
			Method: "POST",
			URL:    c.Admin + "/dgate/api/v1/apply",
			Body:   strings.NewReader(`{"operations": [` + operations + `]}`),
		})
		if err != nil || a.Status != http.StatusOK {
			t.Fatal(a, err)
		}
		put(t, c, "route/default/other", `{"paths": ["/another"]}`)
		send(t, c, 5, "/shop", "", http.StatusNotFound)
		v := visitor{page: openConsole(t, b, c.Site)}
		v.clickSpike("tone-client")
		v.see(".inspector .changes li:first-child", change)
	}
}

// A row of the ranking works as soon as it appears, even if the charts and the history load later.
func TestBlameWhileLoading(t *testing.T) {
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	put(t, c, "route/default/keyed", `{"paths": ["/keyed"], "use": [{"key-auth": {}}]}`)
	send(t, c, 5, "/keyed", "", http.StatusUnauthorized)
	p := openConsole(t, b, c.Site)
	p.see(".ranking.routes button", "keyed")
	p.run(`{
		const send = fetch, row = () => document.querySelector(".ranking.routes button");
		globalThis.fetch = async (url, options) => {
			if (url.pathname.endsWith("/stats")) await new Promise((go) => setTimeout(go, 300));
			return send(url, options);
		};
		document.querySelector(".rankings").remove();
		new MutationObserver((_, observer) => row() && (observer.disconnect(), row().click()))
			.observe(document.body, { childList: true, subtree: true });
		"";
	}`)
	p.show("#/overview/15m")
	p.see(".inspector .changes li:first-child", "created route default/keyed")
}
