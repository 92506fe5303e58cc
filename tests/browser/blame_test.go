package browser

import (
	"errors"
	"fmt"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// The panel of a route lists the changes before its first failure, also after a flood of failures.
func TestOverviewBlame(t *testing.T) {
	mark.Thorough(t)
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
		p.see(".inspector .began", "not known when "+route+" was last healthy")
		p.see(".inspector .changes", "changed "+change)
	}

	p.press(".ranking.routes button", "checkout")
	p.see(".inspector .began", "checkout")
	p.await(`!document.querySelector(".inspector .changes").textContent.includes("changed service")`)
	p.see(".causes li", "Stored details")

	p.press(".ranking.routes button", "(no route)")
	p.see(".causes li", "/nowhere")

	// The mouse is on Live's list before the stored requests arrive.
	p.run(`{
		const send = fetch, held = new Promise((go) => (globalThis.release = go));
		globalThis.fetch = async (url, options) => (url.pathname.endsWith("/failures") && await held, send(url, options));
		"";
	}`)

	p.press(".inspector .links a", "List the requests")
	p.await(`!!document.querySelector(".live .list-head + *")`)
	p.run(
		`(document.querySelector(".live .list-head + *").dispatchEvent(new PointerEvent("pointerenter", { pointerType: "mouse" })), "")`,
	)

	p.see(".live .pause", "Paused")
	p.run(`(release(), "")`)
	p.see(".live .row", "/nowhere")

	p.show("#/overview/start")
	p.await(`document.querySelector("[name=name]")?.value === "api-2"`)
}

// Events are markers, a reload can be a cause, and a failing job leads to its runs.
func TestOverviewEvents(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	job := moduleOf(`export const scheduled = () => { throw new Error("no feed"); };`)
	put(t, c, "module/default/rates", `{"schedule": "@every 1s", `+job[1:])
	put(t, c, "route/default/keyed", `{"paths": ["/keyed"], "use": [{"key-auth": {}}]}`)

	if err := errors.Join(c.ForceReload(), c.AwaitLog("a scheduled run failed")); err != nil {
		t.Fatal(err)
	}
	send(t, c, 5, "/keyed", "", http.StatusUnauthorized)
	p := openConsole(t, b, c.Site)
	p.press(".ranking.routes button", "keyed")
	p.see(".inspector .changes", "reloaded with DGate")
	p.press(".marker.problem", "")
	p.see(".inspector .event", "job rates")
	p.press(".inspector button", "Close")
	p.press(".tasks a", "job rates")
	p.see(".runs li", "no feed")
}

// A row of the ranking works as soon as it appears, even if the charts and the history load later.
func TestBlameWhileLoading(t *testing.T) {
	mark.Long(t)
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
