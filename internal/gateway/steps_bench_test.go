package gateway

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// BenchmarkScriptSteps sends requests through modules that each read a header and set another.
func BenchmarkScriptSteps(b *testing.B) {
	for _, steps := range []int{0, 1, 2, 4} {
		b.Run(fmt.Sprint(steps), func(b *testing.B) {
			g, w := newFollowingGateway(b, 0)
			var changes []change.Change
			var use []string
			for i := range steps {
				name := fmt.Sprintf("m%d", i)
				code := fmt.Sprintf(
					`export const requestModifier = (ctx) => { const h = ctx.request().headers; h.set("X-%d", h.get("Authorization")); }`,
					i,
				)
				changes = append(changes, change.Change{
					Object: &resource.Module{
						Name: name, Namespace: "default", Type: resource.TypeScript, Payload: []byte(code),
					},
				})
				use = append(use, fmt.Sprintf(`{"module":%q}`, name))
			}

			changes = append(changes, change.Change{Object: &resource.Route{
				Name: "r", Namespace: "default", Paths: []string{"/"}, Methods: []string{"GET"},
				Use: json.RawMessage("[" + strings.Join(use, ",") + "]"),
			}})
			if err := g.WaitUntilLive(b.Context(), gatewaytest.Apply(b, w, changes...)); err != nil {
				b.Fatal(err)
			}

			b.ReportAllocs()
			for b.Loop() {
				r := httptest.NewRequest("GET", "/", nil)
				r.Header.Set("Authorization", "Bearer x")
				m, err := g.MatchIn(g.Table(), "", r)
				if err != nil {
					b.Fatal(err)
				}
				if err := serveScriptSteps(m, httptest.NewRecorder(), r, new(Trace), 0); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// serveScriptSteps runs the modules of a match from one on.
func serveScriptSteps(m Match, w http.ResponseWriter, r *http.Request, trace *Trace, i int) error {
	if scripts := m.Chain().ScriptSteps(); i < len(scripts) {
		return scripts[i].Serve(w, r, m.HookInfo("", trace), nil, func(w http.ResponseWriter, r *http.Request) error {
			return serveScriptSteps(m, w, r, trace, i+1)
		})
	}
	return nil
}
