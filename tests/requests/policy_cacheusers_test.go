package requests

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestCacheAfterCustomGuards(t *testing.T) {
	t.Parallel()
	g := fixture.StartWithKey(t, harness.Replace(withDirectives("forward_auth"), "\tdgate\n", "\tlog\n\tdgate\n"))
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-User", r.Header.Get("X-Token"))
		w.Header().Set("Cache-Control", "max-age=3600, "+r.URL.RawQuery)
	}))
	t.Cleanup(app.Close)
	g.Service("app", nil, app.URL)
	g.Module("login", `export const requestModifier = () => {}`)

	cache := fixture.With("cache", fields{})
	g.On("/forward", fields{
		"service": "app",
		"use":     []any{fixture.With("caddy", "forward_auth "+app.URL+" {\nuri /\ncopy_headers X-User\n}"), cache},
	})

	g.On("/module", fields{"service": "app", "use": []any{fields{"module": "login", "guard": true}, cache}})
	g.Module("by-url", `export const requestModifier = (ctx) => { ctx.request().path = "/page" }`)
	g.On("/url", fields{"service": "app", "use": []any{fields{"module": "by-url"}, cache}})
	g.On("/key", fields{
		"service": "app",
		"use":     []any{fixture.With("key-auth", fields{}), fields{"module": "login", "guard": true}, cache},
	})

	for path, want := range map[string]string{
		"/forward":       "[ada false bob false ada true]",
		"/module":        "[ada false bob false ada false]",
		"/key":           "[ada false bob false ada false]",
		"/url":           "[ada false bob false ada true]",
		"/module?public": "[ada false ada true ada true]",
	} {
		var got []any
		for _, user := range []string{"ada", "bob", "ada"} {
			header := g.Send("GET " + path + " key X-Token=" + user).Header
			got = append(got, header.Get("X-User"), strings.Contains(header.Get("Cache-Status"), "hit"))
		}
		if fmt.Sprint(got) != want {
			t.Errorf("%s: got the users and hits %v, want %s", path, got, want)
		}
	}

	if err := g.AwaitLog(`"route":"key".*"cache":"bypass"`); err != nil {
		t.Error(err)
	}
}
