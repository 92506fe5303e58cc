package browser

import (
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// checkSharedOutage gives the running canary the figures of one whose upstream has died. They are recorded, because
// chance decides whether the server warns about such a canary.
func checkSharedOutage(p page) {
	p.run(`(window.realFetch = fetch, window.fetch = async (...args) => {
		const response = await realFetch(...args);
		if (!response.url.endsWith("/candidates")) return response;
		const body = await response.json();
		for (const report of body.data) Object.assign(report, {
			canary: {requests: 127, failures: 76}, live: {requests: 113, failures: 74},
			warning: "76 of 127 requests have failed with the changes, and 74 of 113 without them",
		});
		return Response.json(body);
	}, "")`)

	p.see(".candidate", "Both versions fail")
	p.run(`(window.fetch = realFetch, "")`)
}

// A harmful change is rehearsed, aborted as a canary, repaired in its draft, and promoted.
func consoleRollout(t *testing.T, c *harness.Caddy, p page) {
	const (
		broken   = `export const requestHandler = () => { throw new Error("` + evil + `") }`
		repaired = `export const requestHandler = () => new Response("new")`
	)

	write := func(code string) {
		p.run(
			`((e) => (e.focus(), e.select(), document.execCommand("insertText", false, ` + quoted(code) +
				`), ""))(document.querySelector(".source-text"))`,
		)
		p.awaitValidForm()
	}

	startCanary := func(shares, step string) {
		p.act(
			"dialog form", "Start a canary",
			`e.canary.value = `+quoted(shares)+`, e.step.value = `+quoted(step)+`, true`,
		)
		p.press("dialog button", "Start canary")
	}

	putModule(t, c, p, "rolled", `export const requestHandler = () => new Response("old")`)
	write(broken)
	p.press("button", "Rehearse")
	p.see(".diff ins", evil)
	p.see(".diff del", `"old"`)
	send(t, c, 1, "/rolled", "", http.StatusOK)
	p.see(".is-bad .verdict", "would fail")
	p.see(".findings.is-bad", "200 → 500")
	p.texts(".candidate .primary", "Abort")
	p.press("button", "Promote")
	p.see("dialog .danger", "Promote anyway")
	p.press("dialog button", "Cancel")
	send(t, c, 1, "/rolled", "", http.StatusOK)

	p.press("button", "Start canary")
	p.await(`((e) => e?.max4xx.value === "5" && e.maxLatency.value === "200ms")(document.querySelector("dialog form"))`)
	startCanary("100, 50", "1h")
	p.see("dialog [role=alert]", "ascending order")
	startCanary("100", "1h")
	p.see(".stages [aria-current]", "100 %")
	checkSharedOutage(p)
	send(t, c, 20, "/rolled", "", http.StatusInternalServerError)
	p.see(".verdict", "The canary was aborted")
	p.see("tbody .bad", "100 %")
	p.see("dd", "median")
	p.see("dd", "request")
	p.await(`!!document.querySelector(".lines.tone-canary")?.getAttribute("d")`)

	p.press("a.primary", "Continue editing")
	p.await(`document.querySelector(".source-text")?.value === ` + quoted(broken))
	write(repaired)
	p.press("button", "Canary")
	startCanary("100", "1s")
	p.see(".drafts", "rolled")
	send(t, c, 20, "/rolled", "", http.StatusOK)
	p.see(".empty", "No active candidate")
	p.await(`!document.querySelector(".drafts a, .empty a")`)
	want(t, get(t, c, "module/default/rolled"), encoded(repaired))
}
