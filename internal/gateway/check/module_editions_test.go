package check

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

func TestEditionFindings(t *testing.T) {
	module := func(name string, edition int, code string, imports ...string) change.Change {
		c := gatewaytest.Module(name, code)
		m := c.Object.(*resource.Module)
		m.Edition, m.Imports = edition, imports
		return c
	}

	const head = `export const requestHandler = (ctx) => `
	lib := func(edition int) change.Change { return module("lib", edition, head+"{}") }
	entry := func(imports ...string) change.Change {
		return module("m", 2027, `export { requestHandler } from "lib"`, imports...)
	}

	route := change.Change{Object: &resource.Route{
		Name: "r", Namespace: "default", Paths: []string{"/r"}, Modules: []string{"m", "lib"},
	}}
	const (
		changed, across = "module-edition-changed", "import-across-editions"
		null            = head + `ctx.json(ctx.request().headers.get("a") === null)`
	)

	type changes = []change.Change
	for name, tt := range map[string]struct {
		stored, changes changes
		want            string
	}{
		"new":            {nil, changes{lib(2027)}, ""},
		"up":             {changes{lib(0)}, changes{lib(2027)}, changed},
		"down":           {changes{lib(2027)}, changes{lib(0)}, changed},
		"stated":         {changes{lib(0)}, changes{lib(2026)}, ""},
		"same import":    {changes{lib(2027)}, changes{entry("lib"), route}, ""},
		"older import":   {changes{lib(0)}, changes{entry("lib")}, across},
		"reported once":  {changes{lib(0)}, changes{entry("lib"), route}, across},
		"by the route":   {changes{lib(0), entry()}, changes{route}, across},
		"import changes": {changes{lib(2027), entry("lib"), route}, changes{lib(0)}, changed + " " + across},
		"standard null":  {nil, changes{module("m", 2027, null)}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			_, w := newFollowingGateway(t, 0)
			gatewaytest.Apply(t, w, append(gatewaytest.InNamespaces("other"), tt.stored...)...)
			plan, err := w.Plan(t.Context(), tt.changes...)
			if err != nil {
				t.Fatal(err)
			}

			var got []string
			for _, f := range plan.Warnings {
				got = append(got, string(f.Rule))
			}
			if strings.Join(got, " ") != tt.want {
				t.Errorf("got %v, want %q", plan.Warnings, tt.want)
			}
		})
	}
}
