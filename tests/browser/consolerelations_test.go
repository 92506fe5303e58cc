package browser

import (
	"net/http"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// putMall stores a namespace with a guarded and a public route, a service with a dead URL, and a consumer.
func putMall(t *testing.T, c *harness.Caddy) {
	t.Helper()
	put(t, c, "namespace/mall", `{"use": [{"cors": {"origins": "https://mall.example"}}]}`)
	put(t, c, "domain/mall/mall", `{"patterns": ["mall.example"], "tls": "off"}`)
	put(
		t, c, "service/mall/till",
		`{"urls": ["`+harness.NewUpstream(t, "till", harness.HTTP).URL+`", "`+
			harness.NewUpstream(t, "gone", harness.Dead).URL+`"],
		"proxy": {"health_checks": {"active": {"uri": "/", "timeout": "3m"}}}, "use": [{"rate-limit": {"name": "monthly", "limit": 1, "window": "30d"}}]}`,
	)

	put(t, c, "route/mall/pay", `{"paths": ["/pay"], "methods": ["GET"], "service": "till", "use": [{"key-auth": {}}]}`)
	put(t, c, "route/mall/hours", `{"paths": ["/hours"], "methods": ["GET"], "service": "till"}`)
	put(t, c, "consumer/mall/acme", `{}`)
	put(t, c, "key/mall/acme-prod", `{"consumer": "acme", "value": "dgate_acme_0123456789"}`)
}

// A token that may only read one namespace sees all relations in it.
func consoleRelations(t *testing.T, c *harness.Caddy, p page) {
	const token = "dgate_clerk_0123456789"
	putMall(t, c)
	put(t, c, "token/clerk", `{"role": "read", "namespaces": ["mall"], "value": "`+token+`"}`)
	p.do(chromedp.SendKeys("#token", token+kb.Enter))
	p.texts(".switcher option", "All namespaces|mall")
	p.show("#/route")
	p.texts(".row .badge", "Public|Guarded")
	p.press(".row", "hours")
	p.see("[aria-label=Access]", "The guarded route pay has the same service")
	p.press("[aria-label=Access] a", "pay")
	p.see("[aria-label=Access]", "Requests must pass key-auth.")
	p.texts(".pipeline span", "cors|namespace|key-auth|this route|rate-limit|service")
	p.press(".card a", "Service till")
	p.texts("[aria-label=Routes] .row > :first-child", "hours|pay")
	p.texts("[aria-label=Upstreams] .badge", "Healthy|Unhealthy")
	p.show("#/service")
	p.texts(".row .badge", "1 of 2 healthy")

	p.show("#/consumer/mall/acme")
	p.see("[aria-label=Keys] .row", "acme-prod")
	p.see("[aria-label=Usage]", "0 of 1 request per")
	if _, err := harness.Do(t.Context(), harness.Request{
		Method: "GET",
		URL:    c.Site + "/pay",
		Header: http.Header{"Host": {"mall.example"}, "Authorization": {"Bearer dgate_acme_0123456789"}},
	}); err != nil {
		t.Fatal(err)
	}

	p.see("[aria-label=Usage] .badge", "Exhausted")
	p.texts(".card a", "") // not "New key"

	put(
		t,
		c,
		"route/mall/chat",
		`{"paths": ["/chat"], "use": [{"key-auth": {}},
		{"rate-limit": {"limit": 5000, "window": "month", "count": "tokens"}},
		{"rate-limit": {"limit": 50, "window": "day", "count": "cost"}},
		{"llm": {"models": {"<b>m": [{"price": {"input": 1000, "output": 10000}}]}}},
		{"caddy": "respond \u0060{\"usage\": {\"input_tokens\": 1200, \"output_tokens\": 34}}\u0060"}]}`,
	)

	if _, err := harness.Do(t.Context(), harness.Request{
		Method: "POST", URL: c.Site + "/chat",
		Header: http.Header{"Host": {"mall.example"}, "X-Api-Key": {"dgate_acme_0123456789"}},
		Body:   strings.NewReader(`{"model": "<b>m"}`),
	}); err != nil {
		t.Fatal(err)
	}

	p.see("[aria-label=Quotas]", "1,234 of 5,000 tokens per month")
	p.see("[aria-label=Quotas]", "1.54 spent of 50.00 per day")
	p.see("[aria-label='Tokens by model']", "<b>m1,234 tokens this month1,200 input, 34 output")
}

func consoleSwitcher(t *testing.T, c *harness.Caddy, p page) {
	for _, name := range []string{"east", "west"} {
		put(t, c, "namespace/"+name, `{}`)
		put(t, c, "consumer/"+name+"/of-"+name, `{}`)
	}

	p.show("#/consumer/west/of-west")
	p.see("h1", "of-west")
	p.choose(".switcher", "east")
	p.texts(".row > :first-child", "of-east")
	p.choose(".switcher", "west")
	p.texts(".row > :first-child", "of-west")
	p.show("#/history")
	p.texts(".row > :last-child", "created consumer west/of-west|created namespace west")
	p.show("#/consumer/+")
	p.await(`document.querySelector("[data-at=namespace]")?.value === "west"`)
	p.show("#/namespace/west")
	p.press("button", "Delete")
	p.press("dialog button", "Delete")
	p.see("h1", "Namespaces")
	p.await(`document.querySelector(".switcher").value === "" && !document.querySelector(".switcher [value=west]")`)
}
