package browser

import (
	"context"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Every page passes axe-core in both colour schemes, and fits the width of a phone.
func consoleAccessibility(t *testing.T, c *harness.Caddy, p page) {
	axe, err := os.ReadFile("../../tools/node_modules/axe-core/axe.min.js")
	if err != nil {
		t.Skip("axe-core is not installed: run npm ci in tools")
	}

	putMall(t, c)
	put(
		t, c, "module/mall/long",
		`{"payload": `+encoded(strings.Repeat("// a comment\nconsole.log('text', 1);\n", 50))+`}`,
	)

	put(t, c, "collection/mall/carts", `{}`)
	put(t, c, "document/mall/carts/one", `{"data": [`+strings.Repeat("1,", 99)+`1]}`)
	p.run(string(axe) + `;""`)
	p.see("nav a", "Routes")
	pages := strings.FieldsSeq(p.run(`[...document.querySelectorAll(".side nav a")].map((a) => a.hash).join(" ")`) + `
		#/overview/start #/namespace/mall #/service/mall/till #/module/mall/long #/route/mall/pay #/domain/mall/mall #/collection/mall/carts
		#/document/mall/carts #/document/mall/carts/one #/consumer/mall/acme #/key/mall/acme-prod #/secret/+ #/token/+ #/nowhere`)

	for hash := range pages {
		p.visit(hash)
		p.audit(hash)
	}

	p.visit("#/route/mall/pay")
	p.run(`(document.querySelectorAll("details").forEach((d) => (d.open = true)), "")`)
	p.press(".offers button", "Headers")
	p.replace("paths[0]", "pay")
	p.see(".field .bad", "not a valid pattern")
	p.audit("a form with an error")
	p.replace("paths[0]", "/pay/:id")
	p.see(".preview .warn", "Warning")
	p.audit("a diff with a warning")
	p.press("button", "Rehearse")
	p.see(".verdict", "would get a different response")
	p.see(".notice .warn", "a parameter is written")
	p.audit("a candidate")
	p.press("button", "Start canary")
	p.audit("the canary dialog")
	p.press("dialog button", "Start canary")
	p.await(`!!document.querySelector(".charts:not([hidden])")`)
	p.audit("a canary")
	p.press("button", "Abort")
	p.see(".empty", "No active candidate")

	p.visit("#/history/module/mall/long")
	p.press(".row", "created module")
	p.press(".panel button", "Revert …")
	p.see(".panel .primary", "Revert")
	p.audit("a change")
	p.visit("#/namespace/mall")
	p.press("button", "Delete")
	p.see(".dependents", "mall/pay")
	p.audit("the delete dialog")
	p.press("dialog button", "Cancel")
	p.press(".find", "Search")
	p.see("dialog .row", "Routes")
	p.audit("the search dialog")
}

// The first stop of the keyboard leads past the navigation.
func consoleSkipLink(_ *testing.T, _ *harness.Caddy, p page) {
	p.see("nav a", "Routes")
	p.act("button", "Skip to content", `e === document.querySelector("a[href], button, select") && (e.focus(), true)`)
	p.do(chromedp.KeyEvent(kb.Enter))
	p.await(`document.activeElement.matches("main")`)
}

// visit goes to a page and waits until it has loaded.
func (p page) visit(hash string) {
	p.t.Helper()
	p.run(`new Promise((done) => {
		if (location.hash === ` + quoted(hash) + `) return done("");
		addEventListener("hashchange", () => done(""), { once: true });
		location.hash = ` + quoted(hash) + `;
	})`)
	p.await(
		`!document.querySelector("main").textContent.includes("Loading …") && !!document.querySelector("main .view > :not(.head):not(:empty)")`,
	)
}

// audit reports what axe-core finds on a light desktop and a dark phone, and whether the page scrolls sideways.
func (p page) audit(name string) {
	p.t.Helper()
	for _, screen := range []struct {
		scheme string
		width  int64
	}{{"dark", 390}, {"light", 1280}} {
		p.do(chromedp.EmulateViewport(screen.width, 800), func(
			ctx context.Context, target *chromedp.Target,
		) (none chromedp.Void, err error) {
			_, err = cdp.Call(ctx, target, emulation.SetEmulatedMedia, emulation.SetEmulatedMediaParams{
				Features: []*emulation.MediaFeature{
					{Name: "prefers-color-scheme", Value: screen.scheme},
					{Name: "prefers-reduced-motion", Value: "reduce"}, // colours in transition have less contrast
				},
			})
			return none, err
		})

		found := p.run(`axe.run({ preload: false, resultTypes: ["violations"] }).then(({ violations }) => {
			const found = violations.flatMap((v) => v.nodes.map((n) => v.id + ": " + n.html + "\n" + n.failureSummary));
			const main = document.querySelector("main");
			return [...found, ...(main.scrollWidth > main.clientWidth ? ["the page scrolls sideways"] : [])].join("\n");
		})`)
		if found != "" {
			p.t.Errorf("%s, %s, %d px:\n%s", name, screen.scheme, screen.width, found)
		}
	}
}
