package browser

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const longRouteName = "recommendations_for_returning_customers_in_the_european_region"

// stagePanelIncidents fills three bars, and returns the period of the second, in which nothing fails.
func stagePanelIncidents(t *testing.T, c *harness.Caddy) (floodPeriod string) {
	t.Helper()
	urls := `{"urls": ["` + harness.NewUpstream(t, "up", harness.HTTP).URL + `"]}`
	job := moduleOf(`import { getSecret } from "dgate/secret";
		export const scheduled = () => {
			throw new Error("rates: " + (500 + 3) + " for " + getSecret("feed") + " as " + process.env.ACCOUNT);
		};`)
	throws := moduleOf(`export const requestHandler = (ctx) => {
		if (ctx.request().path.endsWith("stock")) throw new Error("no stock");
		throw new Error("no price list");
	};`)

	for _, r := range [][2]string{
		{"service/default/shop", urls},
		{"service/default/app", urls},
		{"secret/default/feed", `{"data": "` + shopSecret + `"}`},
		{"module/default/rates", `{"schedule": "@yearly", ` + job[1:]},
		{"module/default/throws", throws},
		{"consumer/default/globex", `{}`},
		{"key/default/globex", `{"consumer": "globex", "value": "` + shopKey + `"}`},
		{"route/default/orders", `{"paths": ["/orders"], "service": "shop"}`},
		{"route/default/repaired", `{"paths": ["/repaired"], "service": "app"}`},
		{"route/default/export", `{"paths": ["/export"], "service": "app", "use": [{"key-auth": {}}]}`},
		{"route/default/" + longRouteName, `{"paths": ["/throws/*"], "modules": ["throws"]}`},
	} {
		put(t, c, r[0], r[1])
	}

	run := harness.Request{
		Method: "POST",
		URL:    c.Admin + "/dgate/api/v1/schedule/run",
		Header: http.Header{"Content-Type": {"application/json"}},
		Body:   strings.NewReader(`{"module": "rates"}`),
	}
	if _, err := harness.Do(t.Context(), run); err != nil {
		t.Fatal(err)
	}

	send(t, c, 12, "/repaired?status=500", "", http.StatusInternalServerError)
	send(t, c, 40, "/orders?status=500", "", http.StatusInternalServerError)

	nextBar(t, c)
	floodBegan := time.Now().Truncate(barWidth)
	send(t, c, 40, "/orders", "", http.StatusOK)
	send(t, c, 4, "/repaired", "", http.StatusOK)
	send(t, c, 60, "/export", shopKey, http.StatusOK)

	nextBar(t, c)
	floodEnded := time.Now().Truncate(barWidth)
	put(t, c, "service/default/shop", `{"urls": ["`+harness.NewUpstream(t, "dead", harness.Dead).URL+`"]}`)
	send(t, c, 12, "/orders", "", http.StatusBadGateway)
	send(t, c, 7, "/throws/stock", "", http.StatusInternalServerError)
	send(t, c, 5, "/throws/price", "", http.StatusInternalServerError)
	return fmt.Sprintf("%d-%d", floodBegan.UnixMilli(), floodEnded.UnixMilli())
}

func TestConsolePanel(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.New(t, strings.Replace(consoleFile, "\tdgate\n", "\tdgate {\n\t\tenv ACCOUNT\n\t}\n", 1))
	c.Setenv("ACCOUNT", "account-of-the-shop")
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	floodPeriod := stagePanelIncidents(t, c)

	for name, story := range map[string]func(page){
		"second incident":  panelExplainsSecondIncident,
		"error of a job":   jobShowsWholeError,
		"two exceptions":   panelSeparatesExceptions,
		"recovery":         overviewShowsRecovery,
		"flood":            func(p page) { panelNamesFlood(p, floodPeriod) },
		"focus":            panelReturnsFocus,
		"Back on a phone":  backClosesPanel,
		"words stay whole": listKeepsWordsWhole,
	} {
		t.Run(name, func(t *testing.T) {
			p := openConsole(t, b, c.Site)
			p.do(chromedp.EmulateViewport(1280, 800))
			story(p)
		})
	}
}

func panelExplainsSecondIncident(p page) {
	p.see(".outages [data-key$=orders]", "100 % fail502")
	p.press(".ranking.routes button", "orders")
	p.see(".causes li:first-child", "502orders")
	p.see(".causes li:nth-child(2)", "Ended not seen in 52 later requests")
	p.see(".began ~ .changes li:first-child", "changed service default/shop")
}

func jobShowsWholeError(p page) {
	p.see(".tasks", "Error: rates: 503 for [secret] as [secret]")
	p.press(".tasks a", "job rates")
	p.see(".runs li", "Error: rates: 503 for [secret] as [secret]")
}

func panelSeparatesExceptions(p page) {
	p.press(".ranking.routes button", longRouteName)
	p.see(".causes li:first-child", "no stock")
	p.see(".causes li:first-child", "7 requests")
	p.see(".causes li:nth-child(2)", "no price list")

	for _, width := range []int64{1280, 390} {
		p.do(chromedp.EmulateViewport(width, 800))
		p.act(".inspector", "Most requests", `e.scrollWidth <= e.clientWidth`)
	}
}

func overviewShowsRecovery(p page) {
	p.see(".outages [data-key$=repaired]", "recovering")
	p.see(".outages [data-key$=repaired]", "The last 4 requests succeeded")
	p.press(".outages .entry", "repaired")
	p.see(".causes li", "Ended 4 later requests succeeded")
}

func panelNamesFlood(p page, period string) {
	p.show("#/overview/1h//" + period)
	p.see(".inspector", "0 of 104 requests failed")
	p.see(".inspector h3", "Most requests to route export")
	p.see(".inspector .busiest", "globex60")
}

func panelReturnsFocus(p page) {
	// The ranking is redrawn while the panel is open.
	p.act(".ranking.routes button", "orders", `globalThis.opened = e, e.focus(), e.click(), true`)
	p.run(`(document.dispatchEvent(new Event("visibilitychange")), "")`)
	p.await(`!opened.isConnected`)
	p.press(".inspector button", "Close")
	p.await(`document.activeElement.matches(".ranking.routes [data-key$=orders]")`)

	for _, view := range []string{"#/history", "#/live"} {
		p.show(view)
		p.press(".row", "")
		p.act(".panel button", "Close", `e.focus(), e.click(), true`)
		p.await(`document.activeElement.matches(".rows")`)
	}
}

func backClosesPanel(p page) {
	p.do(chromedp.EmulateViewport(390, 800))
	for view, opener := range map[string]string{
		"#/overview/1h": ".ranking.routes button", "#/history": ".row", "#/live": ".row",
	} {
		p.show("#/secret")
		p.show(view)
		p.press(opener, "")
		p.await(`!document.querySelector(".panel").hidden`)
		p.run(`(history.back(), "")`)
		p.await(`document.querySelector(".panel").hidden && location.hash === ` + quoted(view))

		// Close leaves no extra step in the history.
		p.press(opener, "")
		p.act(".panel:not([hidden]) button", "Close", `e.click(), true`)
		p.await(`history.state === "below-panel" && location.hash === ` + quoted(view))
		p.run(`(history.back(), "")`)
		p.await(`location.hash === "#/secret"`)
	}

	// A link in the panel still leads to its page.
	p.show("#/overview/1h")
	p.press(".ranking.routes button", "orders")
	p.press(".inspector a", "Open the route")
	p.await(`location.hash === "#/route/default/orders" && !document.querySelector(".inspector")`)
}

func listKeepsWordsWhole(p page) {
	p.show("#/route")
	p.see(".row", longRouteName)
	for _, width := range []int64{1280, 1000, 800} {
		p.do(chromedp.EmulateViewport(width, 800))
		broken := p.run(`[...document.querySelectorAll(".row > [title]")].flatMap((cell) =>
			[...cell.childNodes].flatMap((text) => [...text.textContent.matchAll(/[a-z]+/g)].filter((word) => {
				const range = new Range();
				range.setStart(text, word.index);
				range.setEnd(text, word.index + word[0].length);
				return new Set([...range.getClientRects()].map((box) => box.top)).size > 1;
			}))).join()`)
		if broken != "" {
			p.t.Errorf("at a width of %d, these words are broken: %s; want none", width, broken)
		}
	}
}
