package policies

import (
	"io"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestCachePassesAnnouncedTrailers(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := harness.NewUpstream(t, "up", harness.HTTP).URL
	g.Service("fast", nil, up)
	g.Service("flushing", fields{"proxy": fields{"flush_interval": -1}}, up) // this takes Caddy's reverse proxy

	for _, service := range []string{"fast", "flushing"} {
		g.Route(service, service, "", fields{"use": []fields{{"cache": fields{"ttl": "1m"}}}})
		req, err := http.NewRequestWithContext(
			t.Context(),
			http.MethodGet,
			g.Site+"/"+service+"?trailer=sum",
			http.NoBody,
		)
		if err != nil {
			t.Fatal(err)
		}

		res, err := harness.Client.Do(req)
		if err != nil {
			t.Fatal(err)
		}

		_, announced := res.Trailer["X-Trailer"]
		_, err = io.Copy(io.Discard, res.Body)
		res.Body.Close()

		if got := res.Trailer.Get("X-Trailer"); !announced || got != "sum" || err != nil {
			t.Errorf("%s: announced: %t, got the trailer %q, %v", service, announced, got, err)
		}
	}
}
