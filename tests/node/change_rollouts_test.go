package node

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// One client is in both groups, and its slow responses abort the canary.
func TestCanaryByRequestWithLatency(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Route("r", "", `export const requestHandler = () => new Response("old")`, nil)
	fixture.WriteFile(t, g.Caddy, "r.ts",
		`export const requestHandler = () => new Promise((done) => setTimeout(done, 150, new Response("new")))`)
	fixture.WriteFile(t, g.Caddy, "new.yaml", "modules: [{name: r, payloadFile: r.ts}]")

	for _, tt := range [][2]string{
		{"--canary-by request", "needs --canary"},
		{"--canary 5 --canary-by user", "must be request or address"},
		{"--canary 5 --max-latency=", "must be from 1ms"},
		{"--canary 5 --canary-by request --max-latency 20ms", "5% of the requests"},
		{"--canary 25", "25% of the requests"}, // omitted settings are kept
	} {
		g.WantText(tt[0], g.CLI(strings.Fields("apply -f new.yaml "+tt[0])...), tt[1])
	}

	g.AwaitReport("", func(r *candidate.Report) bool {
		for range 20 {
			g.AsClient(1, "/r")
		}
		return hasEnded(r)
	})

	g.WantText("status", g.CLI("candidate", "status"),
		"latency by more than the limit", "latency (allowed increase: 20ms): median", "ms without")
}

func TestRehearsalOfUntestedChanges(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	const key = "the-key-of-ada-0123456789"

	for _, name := range []string{"s", "idle"} {
		g.Put("secret", name, fields{"data": "old"})
		g.Put("collection", name, fields{})
		g.Put("consumer", name, fields{})
	}

	g.Put("key", "s", fields{"consumer": "s", "value": key})
	g.Route("busy", "", `export const requestHandler = () => new Response("7")`, nil)
	g.Route("idle", "", `export const requestHandler = () => new Response("7")`, nil)
	g.Route("rare", "", `import { getSecret } from "dgate/secret"; import { getDocument } from "dgate/state";
		export const requestHandler = async () => new Response(getSecret("s") + await getDocument("a", "s"))`,
		fixture.Use(fixture.With("key-auth", fields{})))

	g.WantText("the rare request", g.Do(harness.Request{
		URL: g.Site + "/rare", Header: http.Header{"Authorization": {"Bearer " + key}},
	}).Body, "old")

	changes := []fixture.Operation{responder("busy", "7", 200), responder("rare", "", 500), responder("idle", "", 500)}
	for _, name := range []string{"s", "idle"} {
		changes = append(changes,
			fixture.Operation{Kind: "secret", Put: fields{"name": name, "data": "new"}},
			fixture.Operation{Kind: "collection", Put: fields{"name": name, "tags": []string{"a"}}},
			fixture.Operation{Kind: "consumer", Put: fields{"name": name, "plan": "gold"}},
		)
	}

	for accepted, want := range map[string]string{
		"": "exercised: module/default/rare, secret/default/s, collection/default/s, consumer/default/s (",
		"module/rare,collection/default/s,consumer/s":  "exercised: secret/default/s (",
		"module/rare,collection/s,consumer/s,secret/s": candidate.Unchanged,
	} {
		id := g.Try("rehearse=1h&acceptUntested="+accepted, changes...).ID
		g.AsClient(0, "/busy")
		g.AwaitReport(id, func(r *candidate.Report) bool { return strings.Contains(fixture.OutcomeOf(r), want) })
		g.CLI("candidate", "abort")
	}

	fixture.WriteFile(t, g.Caddy, "new.yaml", "consumers: [{name: s, plan: gold}]\n"+
		"keys: [{name: s, consumer: s, literal: true, value: "+key+"}]")
	for name, want := range map[string]string{"consumer/s": "verdict: unchanged", "s": "such as consumer/default/s"} {
		g.WantText(name, g.CLI("apply", "-f", "new.yaml", "--rehearse", "1s", "--accept-untested", name), want)
	}
}

func TestRehearsalShowsBodies(t *testing.T) {
	mark.Long(t)
	t.Parallel()
	fixture.InBothForms(t, testRehearsalShowsBodies)
}

func testRehearsalShowsBodies(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	const code = `import { getSecret } from "dgate/secret"; export const requestHandler = () =>
		Response.json({ a: "é".repeat(99), price: "seven", key: getSecret("s"), z: "é".repeat(99) })`
	g.Put("secret", "s", fields{"data": `open "sesame"`})
	g.Route("r", "", code, nil)

	changed := []byte(strings.Replace(code, "seven", "eight", 1))
	id := g.Try("rehearse=1h", fixture.Operation{Kind: "module", Put: fields{"name": "r", "payload": changed}}).ID
	g.AsClient(0, "/r")
	g.AwaitReport(id, func(r *candidate.Report) bool { return r.Changed == 1 })
	for _, role := range []string{"read", "write"} {
		token := "the-text-of-this-token-" + role
		g.CLI("token", "create", role, "role="+role, "namespaces=default", "value="+token)
		for _, path := range []string{"/dgate/candidate", "/dgate/candidates"} {
			got := g.Do(harness.Request{URL: g.Site + path, Header: http.Header{"Authorization": {"Bearer " + token}}})
			if got.Status != http.StatusOK || strings.Contains(got.Body, "seven") != (role == "write") {
				t.Errorf("the role %s gets %s", role, got)
			}
		}
	}

	for _, args := range []string{"status", "status -o json", "list -o json"} {
		got := g.CLI(strings.Fields("candidate " + args)...)
		if !strings.Contains(got, "response body") || strings.Contains(got, "seven") {
			t.Errorf("the piped output of %s is %s", args, got)
		}
	}

	g.WantText("status", g.CLI("candidate", "status", "--show-bodies"),
		"- …é", `"seven","key":"[secret]"`, "+ …é", `"eight"`, "é…\n")
}

func TestRevertOfCredentials(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	const code = `import { getSecret } from "dgate/secret";
		export const requestHandler = () => new Response("old code, " + getSecret("s"))`
	g.Put("secret", "s", fields{"data": "old key"})
	g.Route("r", "", code, nil)
	fixture.WriteFile(t, g.Caddy, "r.ts", strings.Replace(code, "old", "new", 1))

	fixture.WriteFile(
		t,
		g.Caddy,
		"new.yaml",
		"{modules: [{name: r, payloadFile: r.ts}], secrets: [{name: s, data: new key}]}",
	)

	g.CLI("apply", "-f", "new.yaml")
	index := lastIndex(g)
	for _, tt := range []struct{ flag, says, serves string }{
		{"--yes", "secret default/s: use --credentials restore", "new code, new key"},
		{"--credentials=yes", "must be restore or keep", "new code, new key"},
		{"--credentials=keep", "secret default/s is left unchanged", "old code, new key"},
		{"--credentials=restore", "done", "old code, old key"},
	} {
		g.WantText(tt.flag, g.CLI("revert", index, tt.flag), tt.says)
		g.WantText(tt.flag, g.AsClient(0, "/r"), tt.serves)
	}
}

func TestRollbackKeepsNewSecretFromOldUpstream(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	deploy := func(path, secret string) {
		fixture.WriteFile(t, g.Caddy, "new.yaml", fmt.Sprintf(
			"{services: [{name: v, urls: [%q], credential: {secret: s}}], secrets: [{name: s, data: %s}]}",
			g.Site+path, secret,
		))
		g.WantText("apply", g.CLI("apply", "-f", "new.yaml"), "applied")
	}

	deploy("/old", "old")
	deploy("/new", "new")
	g.WantText("a new secret", g.CLI("rollback", "service", "v"), "use revert "+lastIndex(g)+" --credentials")
	deploy("/newer", "new")
	g.WantText("the same secret", g.CLI("rollback", "service", "v"), "done")
}
