package gateway

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/tests/gatewaytest"
)

// A module does not run with options that its schema does not allow, even if they are stored.
func TestStoredOptionsAreChecked(t *testing.T) {
	g, w := newFollowingGateway(t, 0)
	module := &resource.Module{Name: "m", Namespace: "default", Type: resource.TypeScript, Payload: []byte(`
		export const options = { properties: { level: { enum: ["full"] }, depth: { default: 3 } } };
		export const requestHandler = (ctx) => ctx.json(ctx.options);`)}

	route := func(name, options string) *resource.Route {
		return &resource.Route{
			Name: name, Namespace: "default", Paths: []string{"/" + name}, Methods: []string{"GET"},
			Use: json.RawMessage(`[{"module":"m","options":` + options + `}]`),
		}
	}

	index := gatewaytest.Apply(
		t, w, change.Change{Object: module}, change.Change{Object: route("good", `{"level":"full"}`)},
		change.Change{Object: route("bad", `{"level":"none"}`)},
	)
	if err := g.WaitUntilLive(t.Context(), index); err != nil {
		t.Fatal(err)
	}

	for name, want := range map[string]string{"good": `{"depth":3,"level":"full"}`, "bad": "500"} {
		r, rec := httptest.NewRequest("GET", "/"+name, nil), httptest.NewRecorder()
		m, err := g.MatchIn(g.Table(), "", r)
		if err != nil {
			t.Fatal(err)
		}

		err = m.Chain().Scripts[0].Serve(
			rec, r, m.HookInfo("", new(Trace)), nil, func(http.ResponseWriter, *http.Request) error { return nil },
		)
		got := rec.Body.String()
		if err != nil {
			got = err.Error()[:3]
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", name, got, want)
		}
	}
}
