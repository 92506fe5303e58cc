package requests

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

//nolint:misspell // on purpose
func TestSettingsThatCannotWorkAreRefused(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("shop", nil, "http://127.0.0.1:1")

	check := func(what string, err error, wantErr string) {
		t.Helper()
		if (err != nil) != (wantErr != "") || !strings.Contains(fmt.Sprint(err), wantErr) {
			t.Errorf("storing %s = %v, want the error %q", what, err, wantErr)
		}
	}

	for step, wantErr := range map[string]string{
		`{"caddy": "request_body max_size 1KB"}`:                   "must be in a block",
		`{"caddy": "redir /new 301"}`:                              "write redir * /new 301",
		`{"redirect": {"path": "/users/{id}"}}`:                    "redir * /users/{path.id}",
		`{"cache": {"ttl": 2592000}}`:                              "2592000s",
		`{"cache": {"ttl": 2592000000}}`:                           "add the unit",
		`{"cache": {"max_body": 10}}`:                              "10MiB, or 10B",
		`{"cache": {"max_body": "1,5 KB"}}`:                        "1.5KB",
		`{"cache": {"size": 1000}}`:                                "64MiB",
		`{"rate-limit": {"limit": 1, "window": "1m", "by": "ip"}}`: "{client_ip}",
		`{"concurrency": {"limit": 1, "by": "header.A"}}`:          "write {header.A}",
		`{"validate": {"body": {"requried": ["a"]}}}`:              "did you mean required?",
		`{"validate": {"body": {"max_length": 1}}}`:                "did you mean maxLength?",
		`{"validate": {"body": {"tpye": "object"}}}`:               "did you mean type?",
		`{"validate": {"body": {"format": "datetime"}}}`:           "did you mean date-time?",

		`{"caddy": "request_body {\nmax_size 1KB\n}"}`:                                        "",
		`{"caddy": "redir /old /new 301"}`:                                                    "",
		`{"redirect": {"path": "/{other}"}}`:                                                  "",
		`{"cache": {"ttl": 1500000000, "stale": 20000000, "max_body": "10B"}}`:                "",
		`{"rate-limit": {"limit": 1, "window": "1m", "by": "global"}}`:                        "",
		`{"validate": {"body": {"note": "a", "comment": "b", "descripton": "c"}}}`:            "",
		`{"validate": {"body": {"propertyOrder": 1, "errorMessage": "a", "format": "ulid"}}}`: "",
		`{"validate": {"body": {"type": "string", "types": ["a"], "minimum": 1}}}`:            "",
	} {
		route := fields{"paths": []string{"/u/{id}"}, "service": "shop", "use": json.RawMessage("[" + step + "]")}
		check(step, g.TryPut("route", "r", route), wantErr)
	}

	route := fields{"paths": []string{"/u/*"}, "service": "shop", "rewrite": "/v2/$1"}
	check("a rewrite with $1", g.TryPut("route", "r", route), "the wildcard as {*}")

	module := fields{"edition": 2026, "payload": []byte(`export const requestModifier = (ctx) => {
		if (ctx.request().headers.get("Authorization") === null) { return new Response(null, { status: 401 }); }
	};`)}
	check("a module that tests for null", g.TryPut("module", "m", module), "never null; use has")
}

func TestSettingsThatCannotWorkStillLoad(t *testing.T) {
	t.Parallel()
	mark.Racing(t)
	//nolint:misspell // on purpose
	const project = `
namespaces: [name: production, name: staging]
domains:
  - {name: a, patterns: [a.test], tls: "off", namespace: production}
  - {name: a, patterns: [a.test], tls: "off", namespace: staging}
routes:
  - name: old
    paths: [/old]
    use:
      - rate-limit: {limit: 100, window: 1m, by: ip}
      - validate: {query: {requried: [a]}}
      - caddy: request_body max_size 1KB
      - caddy: respond ok
`
	c := harness.New(t, harness.Replace(fixture.Caddyfile, "storage memory", "resources resources.yaml"))
	fixture.WriteFile(t, c, "resources.yaml", project)
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	g := &fixture.Gateway{Caddy: c, T: t}
	g.Expect("200 GET /old")

	fixture.WriteFile(t, c, "resources.yaml", project+"  - {name: new, paths: [/new], use: [caddy: respond ok]}\n")
	if err := c.Reload(); err != nil {
		t.Fatalf("reloading with the unchanged resources: %v", err)
	}
	g.Expect("200 GET /old\n200 GET /new")

	out, _ := g.Command(t.Context(), "caddy", "dgate", "check", "-f", "resources.yaml").CombinedOutput()
	g.WantText("the check", string(out), "by is a constant", "mean required?", "in a block", "the same priority")
}

func TestDirectiveThatCannotWorkStillStarts(t *testing.T) {
	t.Parallel()
	mark.Racing(t)
	const site = `dgate_rate_limit {
		limit 100
		window 1m
		by ip
	}
	respond ok`
	g := fixture.StartSite(t, site, nil)
	g.Expect("200 GET /")
	g.WantText("the log", g.Log(), "by is a constant")

	err := g.LoadConfig(harness.Replace(fixture.SiteOptions+site+"\n}\n", "by ip", "by client_ip"))
	g.WantText("reloading with a new defect", fmt.Sprint(err), "write {client_ip}")
}
