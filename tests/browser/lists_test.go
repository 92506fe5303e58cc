package browser

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

const shopURL = "http://recommendations.shop.localhost:8080"

func TestConsoleDescribesResources(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)

	const pricing = `import { reason } from "texts"; export function requestModifier() { throw new Error(reason) }`
	for _, r := range [][2]string{
		{"secret/default/shop", `{"data": "0123456789"}`},
		{"module/default/texts", moduleOf(`export const reason = "no price list"`)},
		{"module/default/pricing", `{"imports": ["texts"], "payload": ` + encoded(pricing) + `}`},
		{"module/default/spare", moduleOf(`export function requestModifier() {}`)},
		{"module/default/job", `{"schedule": "@daily", "payload": ` + encoded(`export function scheduled() {}`) + `}`},
		{"service/default/shop", `{"urls": ["` + shopURL + `"], "credential": {"secret": "shop"},
			"retries": 1, "requestTimeout": "15m", "use": [{"module": "pricing"}]}`},
		{"route/default/cart", `{"paths": ["/cart"], "methods": ["GET"], "service": "shop", "public": true}`},
	} {
		put(t, c, r[0], r[1])
	}
	send(t, c, 3, "/cart", "", http.StatusInternalServerError)

	for name, story := range map[string]func(*testing.T, *harness.Caddy, page){
		"lists have chosen columns":       listsHaveChosenColumns,
		"modules show their use":          modulesShowTheirUse,
		"route shows why it fails":        routeShowsWhyItFails,
		"new route asks for a guard":      newRouteAsksForGuard,
		"aborted load leaves tiles alone": abortedLoadLeavesTilesAlone,
	} {
		t.Run(name, func(t *testing.T) { story(t, c, openConsole(t, b, c.Site)) })
	}
}

func listsHaveChosenColumns(_ *testing.T, _ *harness.Caddy, p page) {
	p.show("#/route")
	p.texts(".list-head > *", "Name|Matches|Access|Requests|Errors|Service")
	p.texts(".row .subtitle", "GET /cart")

	p.show("#/service")
	p.texts(".list-head > *", "Name|URLs|Health|Attempts|Errors|Policies")
	for _, width := range []int64{1360, 390} {
		p.do(chromedp.EmulateViewport(width, 800))
		p.act(
			".row > *",
			shopURL,
			`e.clientWidth && e.scrollWidth <= e.clientWidth && e.scrollHeight <= e.clientHeight`,
		)
	}

	// A list gets its total only if all fields that its columns name exist.
	for _, kind := range resource.AllKinds {
		if kind.Name != "document" {
			p.show("#/" + kind.Name)
			p.see(".head .muted", kind.Name)
		}
	}
}

func modulesShowTheirUse(t *testing.T, c *harness.Caddy, p page) {
	p.show("#/module")
	p.texts(".row > :nth-child(-n+4)", strings.Join([]string{
		"job|scheduled||0",
		"pricing|requestModifier|cart|3",
		"spare|(not in use)||–",
		"texts|(library)|cart|–",
	}, "|"))

	const token = "dgate_other_0123456789"
	put(t, c, "namespace/other", `{}`)
	put(t, c, "token/other", `{"role": "read", "namespaces": ["other"], "value": "`+token+`"}`)
	defer remove(t, c, "token/other")

	response, err := harness.Do(t.Context(), harness.Request{
		Method: "GET",
		URL:    "http://" + c.Raft + "/dgate/api/v1/module-status",
		Header: http.Header{"Authorization": {"Bearer " + token}},
	})
	if err != nil {
		t.Fatalf("listing the modules with a token for another namespace: %v", err)
	}
	want(t, response.Body, `"data":[]`)
}

func routeShowsWhyItFails(t *testing.T, _ *harness.Caddy, p page) {
	p.show("#/route/default/cart")
	p.see("[aria-label='This route'] .reason", "no price list")

	p.see("[aria-label='Most requests']", "No requests of consumers were counted")
	if got := p.run(`document.querySelector(".cards").textContent`); strings.Contains(got, "fully counted") {
		t.Errorf("the page of a route without consumers says %q; want no note on when counting began", got)
	}
}

func newRouteAsksForGuard(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "namespace/default", `{"denyByDefault": true}`)
	p.show("#/route/+/default/service=shop")
	p.replace("name", "ui")
	p.replace("paths[0]", "/ui")
	p.see(".field .bad", "Add a guard such as key-auth, or select Public")

	p.press("[data-at=public]", "")
	p.see(".preview-body", "When you save, route default/ui is created.")
}

func abortedLoadLeavesTilesAlone(t *testing.T, _ *harness.Caddy, p page) {
	const text = "No consumer is near a quota"
	p.see(".tile.quotas", text)

	// Requests now end only by being aborted. Each visibilitychange aborts the current load, and begins another.
	got := p.run(`(async () => {
		globalThis.fetch = (_, { signal }) =>
			new Promise((_, reject) => signal?.addEventListener("abort", () => reject(signal.reason)));
		for (let i = 0; i < 2; i++) {
			document.dispatchEvent(new Event("visibilitychange"));
			await new Promise((resolve) => setTimeout(resolve));
		}
		return document.querySelector(".tile.quotas .tile-body").textContent;
	})()`)
	if got != text {
		t.Errorf("after an aborted load, the tile says %q; want %q", got, text)
	}
}
