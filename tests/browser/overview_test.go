package browser

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// visitor is a person at the overview. Unlike [page.press], their clicks are counted, and hit only what is on top.
type visitor struct {
	page
	clicks int
}

// clickAt clicks at the point {x, y} that an expression returns, once it returns one. Finding and clicking are one
// step, because the page redraws itself.
func (v *visitor) clickAt(point string) {
	v.t.Helper()
	v.clicks++
	v.await(`((at) => !!at && document.elementFromPoint(at.x, at.y).dispatchEvent(
		new MouseEvent("click", { bubbles: true, clientX: at.x, clientY: at.y })))(` + point + `)`)
}

// clickOn clicks in the middle of an element that has a text.
func (v *visitor) clickOn(selector, text string) {
	v.t.Helper()
	v.clickAt(`((e) => {
		e?.scrollIntoView({ block: "center" });
		const box = e?.getBoundingClientRect();
		return box?.width && { x: box.x + box.width / 2, y: box.y + box.height / 2 };
	})([...document.querySelectorAll(` + quoted(selector) + `)].find((e) => e.textContent.includes(` + quoted(text) +
		`)))`)
}

// clickSpike clicks on the last bar of a colour in the first chart.
func (v *visitor) clickSpike(tone string) {
	v.t.Helper()
	v.clickAt(`((bars) => {
		bars?.scrollIntoView({ block: "center" });
		const box = bars?.getBoundingClientRect();
		return box?.width && { x: box.right - 2, y: box.bottom - 1 };
	})(document.querySelector(".plot .bars.` + tone + `"))`)
}

// wantAtMostThreeClicks fails the test if it has taken more than three clicks.
func (v *visitor) wantAtMostThreeClicks() {
	v.t.Helper()
	v.t.Logf("clicks until the diagnosis: %d", v.clicks)
	if v.clicks > 3 {
		v.t.Error("that is more than three")
	}
}

// send sends requests to the gateway that must all get a status. The key may be empty.
func send(t *testing.T, c *harness.Caddy, times int, path, key string, status int) {
	t.Helper()
	for range times {
		a, err := harness.Do(t.Context(), harness.Request{
			Method: "GET", URL: c.Site + path, Header: http.Header{"X-Api-Key": {key}},
		})
		if err != nil || a.Status != status {
			t.Fatalf("%s: %v, %v; want %d", path, a, err, status)
		}
	}
}

func moduleOf(source string) string {
	return `{"payload": "` + base64.StdEncoding.EncodeToString([]byte(source)) + `"}`
}

// stageIncidents causes three incidents at once, among healthy traffic and unrelated changes, and returns the URL of
// the dead upstream.
func stageIncidents(t *testing.T, c *harness.Caddy) (dead string) {
	t.Helper()
	const globex, acme = "globex-0123456789abcdefgh", "acme-0123456789abcdefghij"
	alive := harness.NewUpstream(t, "alive", harness.HTTP).URL
	dead = harness.NewUpstream(t, "dead", harness.Dead).URL
	put(t, c, "service/default/shop", fmt.Sprintf(`{"urls": [%q]}`, alive))
	put(t, c, "service/default/search", fmt.Sprintf(`{"urls": [%q, %q]}`, alive, dead))
	put(t, c, "module/default/prices", moduleOf(`export const requestModifier = () => {};`))
	put(
		t, c, "route/default/checkout",
		`{"paths": ["/checkout"], "methods": ["GET"], "service": "shop", "modules": ["prices"]}`,
	)

	put(t, c, "route/default/find", `{"paths": ["/find"], "methods": ["GET"], "service": "search"}`)
	put(t, c, "route/default/reports", `{"paths": ["/reports"], "methods": ["GET"], "service": "shop",
		"use": [{"key-auth": {}}, {"rate-limit": {"limit": 5, "window": "24h"}}]}`)
	for name, key := range map[string]string{"globex": globex, "acme": acme} {
		put(t, c, "consumer/default/"+name, `{}`)
		put(t, c, "key/default/"+name, fmt.Sprintf(`{"consumer": %q, "value": %q}`, name, key))
	}

	send(t, c, 5, "/checkout", "", http.StatusOK)
	send(t, c, 1, "/reports", acme, http.StatusOK)
	send(t, c, 5, "/reports", globex, http.StatusOK)
	send(t, c, 4, "/reports", globex, http.StatusTooManyRequests)
	send(t, c, 30, "/find", "", http.StatusOK) // retries hide the dead upstream from clients

	put(
		t, c, "module/default/prices",
		moduleOf(`export const requestModifier = () => { throw new Error("no price list"); };`),
	)

	for i := range 4 {
		put(t, c, "consumer/default/unrelated"+strconv.Itoa(i), `{}`)
	}
	send(t, c, 6, "/checkout", "", http.StatusInternalServerError)
	return dead
}

// Each console is opened after the incidents and after a restart, so it has seen none of their requests.
func TestOverviewIncidents(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	dead := stageIncidents(t, c)
	const reader = "dgate_reader_0123456789"
	put(t, c, "token/reader", `{"role": "read", "value": "`+reader+`"}`)
	if err := c.Restart(); err != nil {
		t.Fatal(err)
	}

	visit := func(t *testing.T) *visitor { t.Helper(); return &visitor{page: openConsole(t, b, c.Site)} }

	t.Run("one dead upstream of two", func(t *testing.T) {
		v := visit(t)
		v.see(".ranking.services", "search")
		// it has not caused the hook's errors
		v.await(`!document.querySelector(".ranking.services").textContent.includes("shop")`)
		v.clickOn(".ranking.services button", "search")
		v.see(".causes li:first-child", dead)
		v.see(".causes li:first-child", "refused")
		v.wantAtMostThreeClicks()
	})

	t.Run("a customer over quota", func(t *testing.T) {
		v := visit(t)
		v.see(".quotas li", "globexquota used up")
		v.await(`!document.querySelector(".quotas").textContent.includes("acme")`)
		v.clickSpike("tone-throttled")
		v.see(".causes li", "Consumer globex")
		v.clickOn(".causes .entry", "429")
		v.see(".inspector .facts", "rate-limit")
		v.see(".inspector .facts", "127.0.0.1")
		v.wantAtMostThreeClicks()
	})

	t.Run("a spike leads to its requests in Live", func(t *testing.T) {
		v := visit(t)
		v.clickSpike("tone-throttled")
		v.clickOn(".inspector a", "List the requests")
		v.press(".live .choice label", "4xx") // only the rows near the viewport exist
		v.see(".live .row", "globex")
	})

	t.Run("a reader cannot revert", func(t *testing.T) {
		v := &visitor{page: openConsole(t, b, "http://"+c.Raft)}
		v.do(chromedp.SendKeys("#token", reader+kb.Enter))
		v.clickSpike("tone-server")
		v.clickOn(".inspector .changes .entry", "changed module default/prices")
		v.see(".inspector ins", "no price list")
		v.await(`!/Revert|Add an API/.test(document.querySelector(".overview").textContent)`)
	})

	t.Run("a bad deploy", func(t *testing.T) {
		v := visit(t)
		v.see(".ranking.routes tbody tr:first-child", "checkout")
		v.clickSpike("tone-server")
		v.see(".causes li:first-child", "no price list")
		v.clickOn(".inspector .changes .entry", "changed module default/prices")
		v.see(".inspector ins", "no price list")
		v.clickOn(".inspector button", "Revert …")
		v.see(".revert del", "no price list")
		v.wantAtMostThreeClicks()

		send(t, c, 1, "/checkout", "", http.StatusInternalServerError) // nothing is reverted yet
		v.clickOn(".revert .primary", "Revert")
		v.see(".recent", "reverted")
		send(t, c, 1, "/checkout", "", http.StatusOK)
	})
}

func TestOverviewChart(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	for i := range 210 { // more than a page of the history
		put(t, c, "consumer/default/c"+strconv.Itoa(i), `{}`)
	}

	put(t, c, "module/default/throws", moduleOf(`export const requestHandler = () => { throw new Error("broken"); };`))
	put(t, c, "route/default/broken", `{"paths": ["/broken/*"], "methods": ["GET"], "modules": ["throws"]}`)
	send(t, c, 1, "/broken/"+strings.ReplaceAll(evil, " ", "%20"), "", http.StatusInternalServerError)
	p := openConsole(t, b, c.Site)
	p.see(".axis-x span", ":")
	p.see(".axis-y span", "4")

	// Markers that are close together share a button, and none is lost.
	p.await(
		`[...document.querySelector(".markers").children].reduce((n, e) => n + (parseInt(e.ariaLabel.replace("99+ changes and events (", "")) || 1), 0) >= 212`,
	)

	p.await(`[...document.querySelectorAll(".markers")].every((lane) => [...lane.children].every((e) =>
		!e.nextSibling || e.getBoundingClientRect().right <= e.nextSibling.getBoundingClientRect().left))`)
	p.do(chromedp.Focus(`.marker[tabindex="0"]`), chromedp.KeyEvent(kb.Enter))
	p.see(".inspector", "broken")
	p.do(chromedp.KeyEvent(kb.Escape))
	p.await(`document.querySelector(".inspector").hidden`)

	// The keyboard finds the failed request. A fixed range keeps the points in place.
	p.show("#/overview/" + p.run(`(Date.now() - 6e5) + "-" + Date.now()`))
	p.see(".choice label:first-child", "–")
	p.see(".totals", "100")
	p.do(chromedp.Focus(".plot"), chromedp.KeyEvent(kb.End))

	for range 120 {
		if p.run(`String(document.activeElement.ariaValueText.includes("5xx: 1"))`) == "true" {
			break
		}
		p.do(chromedp.KeyEvent(kb.ArrowLeft))
	}

	p.see(".tip:not([hidden])", "5xx1")
	p.do(chromedp.KeyEvent(kb.Enter))
	p.see(".causes li", evil)
	if got := p.run(`String(document.querySelectorAll("body img, body style").length)`); got != "0" {
		t.Errorf("%s elements were made of strings", got)
	}

	// A spike still leads to its route and change after newer failures have replaced its requests.
	p.run(`{
		const send = fetch;
		globalThis.fetch = (url, options) => url.pathname.endsWith("/failures")
			? Promise.resolve(Response.json({ data: { events: [], more: 0, missing: ["web2"] } })) : send(url, options);
		"";
	}`)

	p.do(chromedp.Focus(".plot"), chromedp.KeyEvent(kb.Enter))
	p.see(".inspector", "Newer failures have replaced their details")
	p.see(".inspector .warn", "web2")
	p.see(".inspector .causes", "5xxbroken")
	p.see(".inspector .changes li:first-child", "created route default/broken")

	if err := harness.Put(c.Admin+"/dgate/candidate?canary=5%25", `{"operations": [
		{"kind": "route", "put": {"name": "tried", "paths": ["/tried"], "methods": ["GET"], "modules": ["throws"]}}]}`); err != nil {
		t.Fatal(err)
	}

	p.show("#/overview/15m")
	p.await(`!!document.querySelector(".marker.canary")`)
	p.see(".recent", "canary")
	p.press(".recent .entry", "canary")
	p.see(`.inspector a[href="#/candidate"]`, "Open Rollouts")
}
