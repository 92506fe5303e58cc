package browser

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// Two namespaces have a route and a service of the same name. In one of them, a hook fails before the service is
// called.
func TestLiveNamespaces(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	upstream := harness.NewUpstream(t, "up", harness.HTTP).URL

	for namespace, hook := range map[string]string{"bank": `throw new Error("broken")`, "shop": ""} {
		put(t, c, "namespace/"+namespace, `{}`)
		put(t, c, "domain/"+namespace+"/"+namespace, `{"patterns": ["`+namespace+`.test"]}`)
		put(t, c, "service/"+namespace+"/up", fmt.Sprintf(`{"urls": [%q]}`, upstream))
		put(t, c, "module/"+namespace+"/hook", moduleOf(`export const requestModifier = () => { `+hook+` };`))
		put(
			t, c, "route/"+namespace+"/api",
			`{"paths": ["/*"], "methods": ["GET"], "service": "up", "modules": ["hook"]}`,
		)
	}

	request := func(namespace, path string) {
		t.Helper()
		if _, err := harness.Do(t.Context(), harness.Request{
			Method: "GET", URL: c.Site + path, Header: http.Header{"Host": {namespace + ".test"}},
		}); err != nil {
			t.Fatal(err)
		}
	}

	request("bank", "/earlier")
	p := openConsole(t, b, c.Site)
	paths := func(want string) {
		t.Helper()
		p.await(
			`[...document.querySelectorAll(".live .row .path")].map((e) => e.textContent).sort().join() === ` +
				quoted(want),
		)
	}

	p.show("#/live")
	paths("bank.test/earlier")
	p.await(`!document.querySelector(".live-note").textContent.includes("Connecting")`)
	request("bank", "/now")
	request("shop", "/now")
	paths("bank.test/earlier,bank.test/now,shop.test/now")
	p.see(".row", "shop/api")

	p.press(".choice label", "Services")
	p.await(`[...document.querySelectorAll(".traffic tbody th")].map((e) => e.textContent).join() === "shop/up"`)

	p.show("#/live/route:shop%2Fapi")
	paths("shop.test/now")
	p.show("#/live/route:bank%2Fapi")
	paths("bank.test/earlier,bank.test/now") // the second is both stored and streamed

	p.run(`(sessionStorage.setItem("dgate-namespace", "shop"), "")`)
	p.show("#/live")
	paths("shop.test/now")
	p.show("#/overview/1h")
	p.see(".ranking.routes", "None has failed")
}
