package requests

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// Any ten requests in a row are divided by the weights. Those of an existing session take no turn.
func TestWeightsAreInterleaved(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	a, b := harness.NewUpstream(t, "a", harness.HTTP), harness.NewUpstream(t, "b", harness.HTTP)
	weighted := fields{"policy": "weighted_round_robin", "weights": []int{70, 30}}

	for name, policy := range map[string]fields{
		"plain":  weighted,
		"header": {"policy": "header", "field": "X-User", "fallback": weighted},
		"cookie": {"policy": "cookie", "fallback": weighted},
	} {
		g.Service(name, withSelectionPolicy(policy), a.URL, b.URL)
		g.Route(name, name, "", nil)
		var turns []int
		for i := range 30 {
			before := b.Requests()
			cookie, _, _ := strings.Cut(g.Do(harness.Request{URL: "/" + name}).Header.Get("Set-Cookie"), ";")
			turns = append(turns, b.Requests()-before)
			again := harness.Request{URL: "/" + name, Header: http.Header{"Cookie": {cookie}}}
			if name == "cookie" && g.Echo(again).Upstream != []string{"a", "b"}[turns[i]] {
				t.Errorf("the session %q has moved", cookie)
			}

			share := 0
			for _, n := range turns[max(0, i-9):] {
				share += n
			}
			if i >= 9 && share != 3 {
				t.Fatalf("%s: turns of the second upstream: %v", name, turns)
			}
		}
	}
}

// An application that gives up on a request closes the connection, which may be a reused one.
func TestAbandonedRequestRunsOnce(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	var runs atomic.Int32
	up := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if work, err := time.ParseDuration(r.URL.RawQuery); err == nil {
			runs.Add(1)
			time.Sleep(work) //nolint:forbidigo // the upstream is slow; the test waits for nothing
			panic(http.ErrAbortHandler)
		}
	}))
	t.Cleanup(up.Close)
	g.Service("default", nil, up.URL)
	g.Service("own", fields{"proxy": fields{"load_balancing": fields{"retries": 3}}}, up.URL)

	for name, method := range map[string]string{"default": http.MethodDelete, "own": http.MethodGet} {
		g.Route(name, name, "", nil)
		for _, work := range []string{"0s", "600ms"} {
			got := g.Do(harness.Request{Method: method, URL: "/" + name + "?" + work})
			if n := runs.Swap(0); n != 1 || got.Status != http.StatusBadGateway {
				t.Errorf("%s of %s: %d after %d runs", method, work, got.Status, n)
			}
			g.ExpectStatus(g.Site+"/"+name, http.StatusOK) // leaves a connection to reuse
		}
	}
}
