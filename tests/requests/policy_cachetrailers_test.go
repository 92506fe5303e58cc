package requests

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

		if err != nil {
			t.Errorf("reading the body of /%s: %v", service, err)
		}
		if !announced {
			t.Errorf("GET /%s: the response header does not announce X-Trailer", service)
		}
		if got := res.Trailer.Get("X-Trailer"); got != "sum" {
			t.Errorf("GET /%s: X-Trailer = %q, want sum", service, got)
		}
	}
}
