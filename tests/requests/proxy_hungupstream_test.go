package requests

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestHungUpstreamShowsInMetrics(t *testing.T) {
	t.Parallel()

	// The gateway blames an upstream after half a second. A slow machine only makes the client wait longer.
	const patience = 600 * time.Millisecond
	ctx, giveUp := context.WithCancel(t.Context())
	defer giveUp()
	hung := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		time.AfterFunc(patience, giveUp)
		<-r.Context().Done()
	}))
	t.Cleanup(hung.Close)

	g := fixture.Start(t, fixture.Caddyfile)
	g.Service("hung", nil, hung.URL)
	g.Route("hung", "hung", "", nil)
	if got, err := harness.Do(ctx, harness.Request{URL: g.Site + "/hung"}); err == nil {
		t.Fatalf("GET /hung: got %s, want no response", got)
	}
	g.AwaitFailures("route=hung", 1)

	address := fmt.Sprintf(`{address=%q,namespace="default",service="hung",url=%q}`, hung.Listener.Addr(), hung.URL)
	g.Shows(t, "/metrics",
		`dgate_requests_total{code="499",namespace="default",route="hung"} 1`,
		`dgate_upstream_failures_total{namespace="default",service="hung"} 1`,
		"dgate_upstream_address_failures_total"+address+" 1",
		"dgate_upstream_healthy"+address+" 1",
		`dgate_request_duration_seconds_bucket{namespace="default",route="hung",le="300"} 1`,
		`dgate_upstream_duration_seconds_bucket{namespace="default",service="hung",le="300"} 1`,
	)
	if got := strings.Count(g.Page(t, "/dgate/metrics"), `le="300"`); got != 2 {
		t.Errorf("%d histograms have a bucket for 300 seconds, want only those two", got)
	}
}
