package command

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Each case gets one warning or none for the changes of 0.6.0.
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
		objs := storedObjects(t, c.code, fmt.Sprintf(`
services: [{name: s, urls: [http://s.test], %s}]
routes: [{name: a, paths: [/a/*], service: s, %s}, {name: b, paths: [/b], %s}]
`, c.service, c.a, c.b))

		var want string
		if c.want != "" {
			want = "route default/a"
		}
		if c.both {
			want += ", route default/b"
		}

		later := upgradeWarnings(objs, state.LevelSteps).Messages()
		warnings := slices.DeleteFunc(upgradeWarnings(objs, state.LevelFindings), func(w lint.Finding) bool {
			return slices.Contains(later, w.Message)
		})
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
	}
}

// Each case gets one warning for the route a, or none, in a backup of 0.6.0. A backup of 0.7.0 gets none.
func TestChangesSince060(t *testing.T) {
	const (
		step      = "use: [module: m], "
		preserves = "preserveHost: true"
		prefixed  = "stripPath: true, forwardPrefix: true"

		fallback = `errorHandler = (ctx) => service("standby").fetch(ctx.request())`
		chooser  = `fetchUpstream = (ctx) => ctx.queryParam("pod")`

		redirectWarning, resendWarning, instanceWarning = "foreignRedirects", "sends the host", "names an instance"
	)

	tests := map[string]struct {
		namespace, service, standby, route, otherRoute string // fields of these resources
		code, want                                     string
	}{
		"prefix beside another application": {route: prefixed, otherRoute: "service: standby", want: redirectWarning},
		"prefix of the only application":    {route: prefixed, otherRoute: "service: s"},

		"fallback, host of the namespace": {namespace: preserves, route: step, code: fallback, want: resendWarning},
		"fallback, host of the route":     {route: step + preserves, code: fallback, want: resendWarning},
		"fallback, host of the standby":   {standby: preserves, route: step, code: fallback, want: resendWarning},
		"fallback with a prefix": {
			route:      step + prefixed,
			otherRoute: "service: s",
			code:       fallback,
			want:       resendWarning,
		},
		"fallback, own host":              {route: step, code: fallback},
		"fallback, own host of the route": {namespace: preserves, route: step + "preserveHost: false", code: fallback},
		"request in a variable": {
			route: step + preserves,
			code:  `requestModifier = (ctx) => { const r = ctx.request(); return service("sessions").fetch(r) }`,
			want:  resendWarning,
		},
		"host that a hook sets": {
			route: step,
			code:  fallback + `, requestModifier = (ctx) => { ctx.request().host = "a.test" }`,
			want:  resendWarning,
		},
		"request with a type": {
			route: step + preserves,
			code:  `errorHandler = (ctx) => service("standby").fetch(ctx.request() as any)`,
			want:  resendWarning,
		},
		"fallback in an import": {route: "use: [module: importer], " + preserves, code: fallback, want: resendWarning},
		"fallback of a chosen service": {
			standby: step, route: "use: [module: chooser], " + preserves, code: fallback, want: resendWarning,
		},
		"fallback of another service": {standby: step, route: preserves, code: fallback},
		"call with a path": {
			route: step + preserves,
			code:  `errorHandler = (ctx) => service("standby").fetch(ctx.request().path, ctx.request())`,
		},

		"URL of an instance": {service: "instances: pods", route: step, code: chooser, want: instanceWarning},
		"URL of a discovered address": {
			service: "discovery: dns",
			route:   "modules: [m]",
			code:    chooser,
			want:    instanceWarning,
		},
		"URL of a plain service":     {route: step, code: chooser},
		"instances without the hook": {service: "instances: pods", route: step, code: fallback},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			objs := storedObjects(t, tt.code, fmt.Sprintf(`
namespaces: [{name: default, %s}]
services: [{name: s, urls: [http://s.test], %s}, {name: standby, urls: [http://standby.test], %s}]
routes: [{name: a, paths: [/a/*], service: s, %s}, {name: b, paths: [/b], %s}]
`, tt.namespace, tt.service, tt.standby, tt.route, tt.otherRoute))

			objs = append(
				objs,
				&resource.Module{
					Name:      "importer",
					Namespace: "default",
					Payload:   []byte(`export * from "m"`),
					Imports:   []string{"m"},
				},
				&resource.Module{Name: "chooser", Namespace: "default", Payload: []byte("export const " + chooser)},
			)

			if got := upgradeWarnings(objs, state.LevelDeclared); got != nil {
				t.Errorf("from 0.7.0, got %v", got)
			}

			got := upgradeWarnings(objs, state.LevelSteps)
			if tt.want == "" {
				if got != nil {
					t.Errorf("got %v, want no warning", got)
				}
				return
			}
			if len(got) != 1 || got[0].Rule != lint.UpgradeAffectsRoute {
				t.Fatalf("got %v, want one warning under upgrade-affects-route", got)
			}

			effect, routes, _ := strings.Cut(got[0].Message, "This may affect ")
			if !strings.Contains(effect, tt.want) || routes != "route default/a" {
				t.Errorf("got %q, want %q for route default/a", got[0].Message, tt.want)
			}
		})
	}
}

// storedObjects returns the resources of a file, and a module m with the given exports.
func storedObjects(t *testing.T, exports, file string) []resource.Object {
	t.Helper()
	files, err := manifest.ReadUpload("f.yaml", []byte(file), "")
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}

	objs := []resource.Object{
		&resource.Module{Name: "m", Namespace: "default", Payload: []byte("export const " + exports)},
	}
	for _, r := range files.Resources {
		objs = append(objs, r.Object)
	}

	return objs
}
