package requests

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestDisplacedRestrictionWarnsOnce(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Module("worker", `export default { fetch: (request) => fetch(request) }`)
	const (
		csp, caching = "Content-Security-Policy", "Cache-Control"
		warning      = "has replaced the upstream's "
	)

	for form, route := range map[string]fields{
		"step":    fixture.Use(fields{"module": "step"}),
		"modules": {"modules": []string{"modules"}},
		"cache":   fixture.Use(fields{"module": "cache"}, fixture.With("cache", fields{})),
		"origin":  fixture.Use(fields{"module": "origin"}, fields{"module": "worker", "origin": true}),
	} {
		g.Module(form, `export const requestModifier = (ctx) => {
			ctx.setHeader("Content-Security-Policy", "sandbox");
			ctx.setHeader("Cache-Control", ctx.queryParam("own"));
		}`)

		g.Route(form, "up", "", route)
		for _, tt := range []struct{ own, upstream, want string }{
			{"public", caching + ":no-cache", ""},
			{"no-store", caching + ":private", ""},
			{"private", caching + ":private", ""},
			{"public", csp + ":sandbox", ""},
			{"public", csp + ":script-src", csp},
			{"public", csp + ":img-src", ""},
			{"public", caching + ":no-cache,+Private", caching + ": private"},
			{"public", caching + ":no-store", ""},
		} {
			before := len(g.Log())
			got := g.Do(harness.Request{URL: fmt.Sprintf("/%s?own=%s&header=%s", form, tt.own, tt.upstream)})
			if got := summarize(got, csp, caching); got != "200 | sandbox | "+tt.own {
				t.Errorf("%s, %+v: got %s", form, tt, got)
			}
			if log := g.Log()[before:]; strings.Contains(log, warning+tt.want) != (tt.want != "") {
				t.Errorf("%s, %+v: the log has %q", form, tt, log)
			}
		}
	}

	// The advice of the warning works.
	const adds = ` = (ctx) => { (ctx.upstream() ?? ctx.response()).headers.add("Cache-Control", "max-age=5") }`
	g.Route("early", "up", "export const requestModifier"+adds, nil)
	g.Route("late", "up", "export const responseModifier"+adds, fields{"modules": []string{"late"}})
	for _, path := range []string{"/early", "/late"} {
		got := g.Do(harness.Request{URL: path + "?header=Cache-Control:no-store"})
		g.WantText(path, summarize(got, caching), "max-age=5", "no-store")
	}

	g.Route("weaker", "up", `export const requestModifier = (ctx) => {
		ctx.setHeader("Cache-Control", "private");
	}`, nil)
	g.Do(harness.Request{URL: "/weaker?header=Cache-Control:private,no-store"})
	if log := g.Log(); strings.Count(log, warning+caching+": no-store") != 1 {
		t.Errorf("want one warning about no-store:\n%s", log)
	}
}
