package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

func TestFirstSteps(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	b := newBrowser(t)
	c := harness.Start(t, consoleFile)
	upstream := harness.NewUpstream(t, "first", harness.HTTP).URL

	enter := func(p page, name, value string) {
		p.t.Helper()
		p.await(
			`((e) => e?.checkVisibility() && (e.value = ` + quoted(value) +
				`, e.dispatchEvent(new Event("input"))))(document.querySelector("[name=` + name + `]"))`,
		)
	}

	// request runs the command that the page shows, until the page has seen it: its stream may not be connected yet.
	request := func(p page, path string) {
		p.t.Helper()
		enter(p, "gateway", c.Site)
		command := p.run(`document.querySelector(".command-line pre").textContent`)
		err := harness.Await(func() error {
			out, err := c.Command(p.t.Context(), "sh", "-c", command).CombinedOutput()
			if err != nil {
				p.t.Fatalf("running %s: %v\n%s", command, err, out)
			}
			if !strings.Contains(string(out), `"path": "`+path+`"`) {
				p.t.Fatalf("running %s: want the upstream to echo the path %q, got:\n%s", command, path, out)
			}

			got := p.run(`document.querySelector(".outcome").textContent`)
			if !strings.Contains(got, "proxied the request") {
				return fmt.Errorf("the page says %q", got)
			}
			return nil
		})
		if err != nil {
			p.t.Error(err)
		}
	}

	choose := func(p page, content string) {
		p.t.Helper()
		p.see(".drop", "Choose a file")
		p.run(`{
			const chooser = document.querySelector(".drop input"), chosen = new DataTransfer();
			chosen.items.add(new File([` + quoted(content) + `], "api.yaml"));
			chooser.files = chosen.files;
			String(chooser.dispatchEvent(new Event("change")));
		}`)
	}

	t.Run("upstream", func(t *testing.T) {
		p := openConsole(t, b, c.Site)
		p.do(chromedp.SendKeys("[name=url]", "ftp://wrong"))
		p.press("button", "Create service and route")
		p.see("[name=url] + .problem", "scheme")
		enter(p, "url", upstream)
		enter(p, "prefix", "shop/")
		p.do(chromedp.SetValue("[name=preserveHost]", "false"))
		p.press("button", "Create service and route")
		request(p, "/")

		want(
			t,
			get(t, c, "namespace/default"),
			`"denyByDefault":true,"preserveHost":true,"errors":"json"`,
		)

		want(t, get(t, c, "service/default/api"), `"requestTimeout":900000000000`)
		want(
			t,
			get(t, c, "route/default/api"),
			`"preserveHost":false`,
			`"preserveHostSet":true`,
			`"forwardPrefix":true`,
		)

		p.press("a", "Show the charts")
		p.see(".ranking.routes", "None has failed")
	})

	t.Run("OpenAPI", func(t *testing.T) {
		p := openConsole(t, b, c.Site)
		p.press("a", "Add an API")
		choose(p, "routes: [{name: r, paht: /r}]")
		p.see(".plan .problem", "api.yaml:1")
		choose(
			p,
			"openapi: 3.0.3\ninfo: {title: pets}\npaths: {/pets: {post: {operationId: add}}, '/pets/{id}': {get: {operationId: pet}}}",
		)

		p.see(".plan .problem", "no server host")
		enter(p, "upstream", upstream)
		p.see(".plan", "responds 501, because the namespace has denyByDefault")
		put(t, c, "namespace/default", `{}`)
		enter(p, "upstream", "")
		p.see(".plan .problem", "no server host")
		enter(p, "upstream", upstream)
		p.see(".plan", "1 service, 2 routes")
		if got := get(t, c, "route/default/pet"); got != "404" {
			t.Errorf("GET of the route after the preview = %s, want 404", got)
		}

		p.press(".plan button", "Import")
		request(p, "/pets/1")
	})
}
