package command

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Each case gets one warning or none in a backup of 0.5.0, and none in a backup of 0.6.0.
func TestChangesSince050(t *testing.T) {
	const (
		step, last  = "use: [module: m]", "modules: [m]"
		beforeGuard = "use: [module: m, key-auth: {}]"
		prefixed    = "stripPath: true, forwardPrefix: true"
		quota       = "rate-limit: {name: q, limit: 1, window: month}"
		byName      = "rate-limit: {name: q, limit: 1, window: month, by: 'name {http.auth.user.id}'}"
		unnamed     = "rate-limit: {limit: 1, window: month}"
		key, token  = "key-auth: {}", "jwt: {secret: k, issuer: i}"

		header  = `requestModifier = (ctx) => ctx.setHeader("A", "b")`
		page    = `errorHandler = () => fetch("https://pages.test")`
		cookies = `requestModifier = (ctx) => ctx.response().cookie("a", "b"),
			responseModifier = (ctx, up) => up.headers.del("Set-Cookie")`
	)
	use := func(steps ...string) string { return "use: [" + strings.Join(steps, ", ") + "]" }
	for _, c := range []struct {
		a, b, service, code, want string // the fields of two routes and of a's service, and the exports of m
		both                      bool
	}{
		{a: step, code: `requestHandler = (ctx) => ctx.setHeader("A", "b")`},
		{a: step, code: `requestModifier = (ctx) => ctx.request().headers.set("A", "b")`},
		{a: step, code: header, want: "headers.add"},
		{a: last, code: header},
		{a: step, code: `fetchUpstream = () => url`, want: "now runs"},
		{a: step, code: `requestModifier = (ctx) => { ctx.request().host = "a" }`, want: "a host"},
		{a: step, code: `requestModifier = (ctx) => ctx.request().host === "a"`},
		{a: beforeGuard, code: page, want: "servesRefused"},
		{a: step, service: use(key), code: page, want: "servesRefused"},
		{a: use(key, "module: m"), code: page},
		{a: beforeGuard, code: `responseModifier = (ctx, up) => up.status(200)`, want: "servesRefused"},
		{a: beforeGuard, code: `responseModifier = (ctx, up) => up.headers.del("A")`},
		{a: last, code: cookies, want: "can delete"},
		{a: last, code: `requestHandler = (ctx) => fetch(url(ctx), ctx.request())`, want: "follows redirects"},
		{a: step, code: `requestHandler = (c) => { const r = c.request(); fetch(u, r) }`, want: "follows redirects"},
		{a: step, code: `requestHandler = (ctx) => fetch(url, { method: ctx.request().method })`},
		{a: step, code: `f = (c) => service("s").fetch("/", { headers: c.request().headers })`, want: "X-Forwarded"},
		{a: step, code: `f = () => service("s").fetch("/", { headers: { "X-Forwarded-Proto": "https" } })`},
		{a: use(token, "cache: {}"), b: use(key, "cache: {}"), want: "public responses"},
		{a: use("auth: {any: ["+key+", "+token+"]}", "cache: {}"), want: "public responses"},
		{a: use("auth: {any: ["+key+"]}", "cache: {}")},
		{a: use(key, quota), b: use(token, quota), want: "rate limit", both: true},
		{a: use("jwt: {secret: k}", quota), b: use(token, quota), want: "rate limit", both: true},
		{a: use(key), b: "service: s, " + use(token), service: use(unnamed), want: "rate limit", both: true},
		{a: use(key, quota), b: use("key-auth: {plans: [gold]}", quota)},
		{a: use(key, byName), b: use(token, byName)},
		{a: use(key, unnamed), b: use(token, unnamed)},
		{a: prefixed, want: "forwardPrefix"},
		{a: prefixed, b: "service: s"},
		{a: use("oidc: {issuer: 'https://id.test', client_id: c, secret: k}"), want: "logout"},
	} {
		files, err := manifest.ReadUpload("f.yaml", fmt.Appendf(nil, `
services: [{name: s, urls: [http://s.test], %s}]
routes: [{name: a, paths: [/a/*], service: s, %s}, {name: b, paths: [/b], %s}]
`, c.service, c.a, c.b), "")
		if err != nil {
			t.Fatalf("%+v: %v", c, err)
		}
		objs := []resource.Object{
			&resource.Module{Name: "m", Namespace: "default", Payload: []byte("export const " + c.code)},
		}
		for _, r := range files.Resources {
			objs = append(objs, r.Object)
		}
		var want string
		if c.want != "" {
			want = "route default/a"
		}
		if c.both {
			want += ", route default/b"
		}
		warnings := upgradeWarnings(objs, state.LevelFindings)
		for _, w := range warnings {
			if w.Rule == lint.ChangedBehavior && !strings.Contains(c.a, "module: m") {
				t.Errorf("%+v: fails plain --strict, unlike in 0.6.0", c)
			}
		}
		got := strings.Join(warnings.Messages(), "\n")
		effect, routes, _ := strings.Cut(got, "This may affect ")
		if !strings.Contains(effect, c.want) || routes != want {
			t.Errorf("%+v: got %q", c, got)
		}
		if got := upgradeWarnings(objs, state.LevelSteps); got != nil {
			t.Errorf("%+v: from 0.6.0, got %v", c, got)
		}
	}
}
