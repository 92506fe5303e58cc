package requests

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestCacheRefreshTakesOnlySharedSlots(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)

	for name, tt := range map[string]struct {
		by   string
		want int
	}{
		"address": {by: "", want: http.StatusOK},
		"tenant":  {by: "{header.User-Agent}", want: http.StatusOK},
		"all":     {by: "all", want: http.StatusTooManyRequests},
	} {
		var fetches atomic.Int32
		up := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/daily" {
				return
			}

			w.Header().Set("Cache-Control", "max-age=1")
			if n := fetches.Add(1); n > 1 {
				<-t.Context().Done() // the refresh stays in flight
			}
		}))
		t.Cleanup(up.Close)

		g.Service(name, nil, up.URL)
		g.Route(name, name, "", fixture.Use(
			fixture.With("cache", fields{"stale": "1h"}),
			fixture.With("concurrency", fields{"limit": 1, "by": tt.by}),
		))

		g.Eventually(func() error {
			g.Do(harness.Request{URL: "/" + name + "/daily"})
			if fetches.Load() < 2 {
				return errors.New("the cache has not begun a refresh")
			}
			return nil
		})
		g.ExpectStatus("/"+name+"/weekly", tt.want)
	}
}
