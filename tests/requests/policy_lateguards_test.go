package requests

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/audit"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// If audit lists a guard, a request without credentials gets its 401, or audit says why not.
func TestAuditOfLateGuards(t *testing.T) {
	t.Parallel()
	g, up := fixture.Start(t, fixture.Caddyfile), harness.NewUpstream(t, "up", harness.HTTP)
	g.SetNamespace(`"denyByDefault": true`)
	g.Service("open", nil, up.URL)
	g.Service("locked", fixture.Use(fixture.With("key-auth", fields{})), up.URL)

	for name, code := range map[string]string{
		"link":   `requestModifier = () => Response.redirect("https://files.test/signed")`,
		"tag":    `requestModifier = (ctx) => { ctx.request().headers.set("X-Tag", "1") }`,
		"health": `requestModifier = () => { return Response.json({}, { status: 200, headers: { a: "b" } }) }`,
		"page":   `requestHandler = () => new Response("page")`,
		"beta":   `fetchUpstream = () => service("open"); import { service } from "dgate"`,
		"form":   `authenticate = (ctx) => ctx.query().has("user") ? { sub: "ada" } : new Response("form")`,
		"refuse": `authenticate = () => new Response("no", { status: 401 })`,
	} {
		g.Module(name, "export const "+code)
	}

	const (
		key, local = "key-auth: {}", "ip: {allow: [127.0.0.0/8]}"
		quota      = "rate-limit: {name: q, limit: 99, window: month"
	)
	rules := regexp.MustCompile(`avoidable-guard|\w+-before-authentication|withheld-response`)

	for _, tt := range []struct {
		service, use string
		status       int
		rule         string
	}{
		{"locked", "module: link", 401, ""},
		{"locked", "{module: link, public: true}", 302, ""},
		{"locked", key + ", module: link", 401, ""},
		{"locked", "module: tag", 401, ""},
		{"locked", local + ", module: beta", 401, ""},
		{"locked", local + ", {module: beta, public: true}", 200, "avoidable-guard"},
		{"locked", "module: beta, " + key, 401, ""},
		{"locked", quota + "}", 401, ""},
		{"locked", quota + ", plans: {gold: 999}}", 401, ""},
		{"locked", quota + ", by: '{http.auth.user.id}'}", 401, ""},
		{"locked", quota + ", by: '{client_ip}'}", 401, ""},
		{"locked", key + ", " + quota + "}", 401, ""},
		{"locked", "rate-limit: {limit: 99, window: 1m}", 401, ""},
		{"locked", "caddy: respond /r 200", 200, ""},
		{"locked", "caddy: 'respond /r {header.X-Token}'", 403, "withheld-response"},
		{"locked", "{caddy: respond /r ok, public: true}", 200, ""},
		{"locked", "caddy: respond /old gone 410", 401, ""},
		{"locked", `{caddy: "respond {query.a} 200", when: "method('OPTIONS')"}`, 401, ""},
		{"locked", local + `, {module: page, when: "path('/r')"}`, 401, ""},
		{"open", local + `, {module: page, when: "path('/r')"}, ` + key, 403, "withheld-response"},
		{"open", "module: health, " + key, 403, "withheld-response"},
		{"open", "authenticate: {module: form}, " + key, 403, "withheld-response"},
		{"open", "{authenticate: {module: form}, public: true}, " + key, 200, ""},
		{"open", "authenticate: {module: refuse}, " + key, 401, ""},
	} {
		file := fmt.Sprintf("routes: [{name: r, paths: [/r], service: %s, use: [%s]}]", tt.service, tt.use)
		fixture.WriteFile(t, g.Caddy, "r.yaml", file)
		out := g.CLI("apply", "-f", g.Dir+"/r.yaml")
		status := g.Send("GET /r").Status
		if strings.Join(rules.FindAllString(out, -1), " ") != tt.rule || status != tt.status {
			t.Errorf("%+v: got %d after\n%s", tt, status, out)
		}

		var report audit.Report
		if err := json.Unmarshal([]byte(g.CLI("audit", "-o", "json")), &report); err != nil {
			t.Fatal(err)
		}
		e, served := report.Endpoints[0], status < 400
		if (e.Access == audit.Guarded) == served || (e.Caveat != "") != (served || tt.rule != "") {
			t.Errorf("%+v: audit says %+v", tt, e)
		}
	}
}
