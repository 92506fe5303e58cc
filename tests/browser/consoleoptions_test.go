package browser

import (
	"net/http"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// errorAt waits until an input is marked, and its visible row shows an error.
func (p page) errorAt(field, text string) {
	p.t.Helper()
	p.see(`.field:not([hidden], :has(.field)):has([data-at="`+field+`"][aria-invalid]) .bad`, text)
}

// Steps show their required and set options. Maps are rows, and each error is at its input.
func consoleOptions(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "route/default/options", `{"paths": ["/options"], "use": [{"key-auth": {"headers": {"X-Old": "id"}}}]}`)
	p.show("#/route/default/options")
	p.choose("select.add", "rate-limit")
	p.texts(".policies .field:not([hidden]) .name", "Headers|Limit|Window")
	p.texts(".policies li:first-child .offers button", "Key header|Key query|Key cookie|Plans|Tags|Forward|Condition")
	p.errorAt("rate-limit.limit", "Limit is required")
	p.replace("rate-limit.limit", "5")
	p.replace("rate-limit.window", "1m")
	p.press(".policies li:last-child .offers button", "Plans")
	p.replace("rate-limit.plans[0]", "gold")
	p.replace("rate-limit.plans.gold", "many")
	p.errorAt("rate-limit.plans.gold", "gold must be an integer")
	p.replace("rate-limit.plans.gold", "50")
	p.replace("rate-limit.plans[1]", "partner")
	p.replace("rate-limit.plans.partner", "unlimited")

	p.press("summary", "key-auth")
	p.replace("key-auth.headers.", "email")
	p.replace("key-auth.headers[1]", "X-Old")
	p.errorAt("key-auth.headers[1]", "Headers cannot have X-Old twice")
	p.replace("key-auth.headers[1]", "X-Plan")
	p.errorAt("key-auth.headers.X-Plan", "X-Plan must be id, plan, tags or key")
	p.replace("key-auth.headers.X-Plan", "plan")
	p.press(".map button", "×")

	p.choose("select.add", "validate")
	p.replace("validate.body", "{\n  type: 1}")
	p.errorAt("validate.body", "Body is not valid JSON: expected a name in double quotes at line 2, column 3")
	p.press("[aria-label='Remove validate']", "")
	p.save()

	want(
		t,
		get(t, c, "route/default/options"),
		`"use":[{"key-auth":{"headers":{"X-Plan":"plan"}}},`+
			`{"rate-limit":{"limit":5,"window":"1m","plans":{"gold":50,"partner":"unlimited"}}}]`,
	)

	p.choose("select.add", "auth")
	p.choose("[data-at='auth.any']", "jwt")
	p.errorAt("jwt.issuer", "Issuer, jwks, key or secret is required")
	p.await(
		`!document.querySelector("[data-at='jwt.shared_secret']") && !/on a site/i.test(document.querySelector(".form").textContent)`,
	)

	p.press("button", "Discard")
}

// An error marks the input that holds the rejected value, however the server names its place.
func consoleErrorPlaces(t *testing.T, c *harness.Caddy, p page) {
	put(t, c, "service/default/places", `{"urls": ["http://127.0.0.1:1"], "use": [
		{"cors": {"origins": "https://a.example"}}, {"ip": {"deny": "10.0.0.1"}},
		{"rate-limit": {"limit": 5, "window": "1m", "plans": {"gold plus": 9}}},
		{"validate": {"content": {"text/csv": true}}}, {"mirror": {"to": "http://127.0.0.1:1", "concurrency": 1}}]}`)

	p.show("#/service/default/places")
	for _, policy := range []string{"cors", "ip", "rate-limit", "validate", "mirror"} {
		p.press(".policies summary b", policy)
	}
	for _, tt := range []struct{ field, bad, good, want string }{
		{"requestTimeout", "30", "30s", `"30" must be a duration with a unit`},
		{"cors.origins[1]", "b.example", "https://b.example", `"b.example" must be a scheme and a host`},
		{"ip.deny[1]", "office", "10.0.0.2", `"office" must be an address`},
		{"rate-limit.limit", "-1", "5", "Limit "},
		{"rate-limit.plans.gold plus", "-1", "9", "gold plus must be from 1"},
		{"validate.content.text/csv", "{}", "true", "text/csv must be true"},
		{"mirror.concurrency", "-1", "1", "Concurrency must not be negative"},
	} {
		p.replace(tt.field, tt.bad)
		p.errorAt(tt.field, tt.want)
		p.do(chromedp.Focus(".preview-body"))
		p.press(".problems button", "Go to the error")
		want(t, p.run(`String(document.activeElement.dataset.at)`), tt.field)
		p.replace(tt.field, tt.good)
	}

	p.press("button", "Discard")
}

// Editing one row of a map changes neither the types nor the spaces of the others.
func consoleMapValues(t *testing.T, c *harness.Caddy, p page) {
	const kept = `"a":"1","b":"true"," c":" x\n","d":9223372036854775807,"":null,"__proto__":{"e":[""]}`
	put(t, c, "module/default/tuned", `{"payload": `+encoded(`export const requestHandler = () => {}`)+`}`)
	put(
		t, c, "route/default/tuned",
		`{"paths": ["/tuned"], "use": [{"module": "tuned", "options": {`+kept+`,"f":0,"g":0}}]}`,
	)

	p.show("#/route/default/tuned")
	p.press("summary", "tuned")
	p.replace("options.f", "plain text")
	p.replace("options.g", `[1, "2"]`)
	p.save()
	want(t, get(t, c, "route/default/tuned"), kept+`,"f":"plain text","g":[1,"2"]`)
}

// New resources start with safe settings and working code, and their lists show what then happens.
func consoleNewResources(t *testing.T, c *harness.Caddy, p page) {
	const key = "dgate_prod_0123456789"
	create := func(kind string) {
		t.Helper()
		p.press("button", "Create "+kind)
		p.see(".head", "version")
	}

	p.show("#/namespace/+/default/name=fair")
	create("namespace")
	want(
		t,
		get(t, c, "namespace/fair"),
		`"denyByDefault":true,"preserveHost":true,"errors":"json"`,
	)

	p.show("#/module/+/fair")
	p.press("button", "Run")
	p.see(".answer-body", "hello")
	p.replace("name", "starter")
	p.press("summary", "More")
	p.replace("limits.cpu", "1s")
	create("module")
	want(t, get(t, c, "module/fair/starter"), `"limits":{"cpu":"1s"}`, `"edition":2027`)
	p.see(".head .docs[href$='/modules.md']", "Docs")
	put(t, c, "secret/fair/upstream", `{"data": "0123456789"}`)
	p.show("#/route/+/fair")
	p.see(".more > summary", "Modules")
	p.see("select.add", "Add a policy or module")
	p.show("#/service/+/fair/name=stall")
	p.see(".form > .field .name", "Identity headers")
	p.replace("urls[0]", harness.NewUpstream(t, "stall", harness.Dead).URL)
	p.press("summary", "More")
	p.replace("credential.secret", "upstream")
	p.replace("identityHeaders[0]", "X-User")
	p.replace("identityHeaders.X-User", "sub")
	create("service")
	want(t, get(t, c, "service/fair/stall"), `"identityHeaders":{"X-User":"sub"}`)
	want(t, get(t, c, "service/fair/stall"), `"requestTimeout":900000000000`, `"credential":{"secret":"upstream"}`)

	put(t, c, "domain/fair/fair", `{"patterns": ["fair.example"], "tls": "off"}`)
	put(t, c, "consumer/fair/acme", `{}`)
	put(t, c, "consumer/fair/other", `{}`)
	put(t, c, "key/fair/prod", `{"consumer": "acme", "value": "`+key+`"}`)

	put(
		t,
		c,
		"route/fair/hello",
		`{"paths": ["/hello"], "modules": ["starter"], "use": [{"key-auth": {}}, {"rate-limit": {"limit": 9, "window": "30d"}}]}`,
	)

	put(t, c, "route/fair/orders", `{"paths": ["/orders"], "service": "stall", "use": [{"key-auth": {}}]}`)
	put(t, c, "route/fair/site", `{"paths": ["/*"], "service": "stall", "public": true}`)
	for path, body := range map[string]string{"/hello": `{"greeting":"hello"}`, "/orders": ""} {
		a, err := harness.Do(t.Context(), harness.Request{
			Method: "GET", URL: c.Site + path, Header: http.Header{"Host": {"fair.example"}, "X-Api-Key": {key}},
		})
		if err != nil {
			t.Fatal(err)
		}
		want(t, a.Body, body)
	}

	p.choose(".switcher", "fair")
	p.show("#/route")
	p.texts(".row :is(.badge, .number)", "Guarded|1|0 %|Guarded|1|100 %|Public|0|–")
	p.see(".row", "key-auth, rate-limit")
	p.await(
		`[...document.querySelectorAll(".row > :is(.number, :has(.badge))")].every((e) => e.clientWidth && e.scrollWidth <= e.clientWidth)`,
	)

	p.show("#/consumer")
	p.see(".row .usage", "1 of 9 requests per")
	p.show("#/key")
	p.await(`/just now|ago/.test(document.querySelector(".row > :nth-child(3)")?.textContent)`)
	p.show("#/key/+/fair/consumer=other/name=prod")
	p.errorAt("name", "try other-prod")

	p.show("#/route")
	p.do(chromedp.SendKeys(".filter", "guarded orders"))
	p.press(".row", "orders")
	p.see("[aria-label=Access] .badge.good", "Guarded")
	p.choose(".switcher", "")
}
