package requests

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A service with a `proxy` object selects, retries and counts failures on the fast path as its reverse proxy does,
// which takes all requests at log level DEBUG.
func TestBalancingIsLikeReverseProxy(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	var logged strings.Builder
	for _, name := range []string{
		"upstream.hostport", "upstream.fails", "upstream.max_requests", "status_code", "retries",
	} {
		logged.WriteString(" {http.reverse_proxy." + name + "}")
	}

	seen := "\theader {\n\t\tdefer\n\t\tX-Seen \"" + logged.String() + "\"\n\t}\n"
	site := harness.Replace(
		fixture.Caddyfile, "\tdgate\n}",
		seen+"\tdgate\n\thandle_errors {\n"+seen+"\t\trespond {err.status_code} {err.status_code}\n\t}\n}",
	)

	ways := [2]*fixture.Gateway{fixture.Start(t, harness.Replace(site, "{", "{\n\tdebug")), fixture.Start(t, site)}
	policy := func(name, more string) string {
		return fmt.Sprintf(`"load_balancing": {"selection_policy": {"policy": %q %s}}`, name, more)
	}
	const (
		counted = `, "health_checks": {"passive": {"fail_duration": "1h", "max_fails": 3, "unhealthy_status": [5, 503]}}`
		failing = `export const responseModifier = (ctx, up) => { if (up.status !== 200) throw new Error("no") }`
	)

	tests := map[string]struct {
		proxy     string
		upstreams []string // kinds; "closing" closes each connection without a response
		code      string
	}{
		"round-robin": {
			proxy: policy("round_robin", "") + counted, upstreams: []string{harness.HTTP, harness.Dead, harness.HTTP},
		},
		"weighted": {
			proxy:     policy("weighted_round_robin", `, "weights": [2, 1]`),
			upstreams: []string{harness.HTTP, harness.HTTP},
		},
		"cookie": {
			proxy:     policy("cookie", `, "fallback": {"policy": "first"}`) + counted,
			upstreams: []string{harness.Dead, harness.HTTP},
		},
		"header": {
			proxy:     policy("header", `, "field": "X-Forwarded-For"`) + counted,
			upstreams: []string{harness.HTTP, harness.HTTP, harness.HTTP},
		},
		"uri":      {proxy: policy("uri_hash", ""), upstreams: []string{harness.HTTP, harness.HTTP, harness.HTTP}},
		"closing":  {proxy: policy("first", "") + counted, upstreams: []string{"closing", harness.HTTP}},
		"all-dead": {proxy: policy("first", "") + counted, upstreams: []string{harness.Dead, harness.Dead}},
		"hook": {
			proxy: policy("first", "") + counted, upstreams: []string{harness.HTTP, harness.HTTP}, code: failing,
		},
		"latency": {
			proxy:     `"health_checks": {"passive": {"fail_duration": "1h", "max_fails": 2, "unhealthy_latency": 1, "unhealthy_request_count": 9}}`,
			upstreams: []string{harness.HTTP, harness.HTTP},
		},
		"own-retries": {
			proxy:     `"load_balancing": {"retries": 2, "try_interval": "1ms"}` + counted,
			upstreams: []string{"closing", harness.Dead, harness.HTTP},
		},
		"no-retries": {
			proxy:     `"load_balancing": {"retries": 0}` + counted,
			upstreams: []string{harness.Dead, "closing", harness.HTTP},
		},
		"own-duration": {
			proxy:     `"load_balancing": {"try_duration": "1h", "try_interval": "1ms"}`,
			upstreams: []string{harness.Dead, "closing", harness.HTTP},
		},
		"past-duration": {
			proxy: `"load_balancing": {"try_duration": 1}`, upstreams: []string{harness.Dead, harness.HTTP},
		},
	}

	closing := func(t *testing.T) string { return "http://" + listen(t, closeAfterRequest) }
	t.Run("services", func(t *testing.T) {
		for name, tt := range tests {
			t.Run(name, func(t *testing.T) {
				t.Parallel()
				var urls []string
				for i, kind := range tt.upstreams {
					if kind == "closing" {
						urls = append(urls, closing(t))
					} else {
						urls = append(urls, harness.NewUpstream(t, fmt.Sprint(i), kind).URL)
					}
				}

				// A failing upstream is probed after a second, which changes the selection from then on. Only the first
				// request, and those that end before a probe can be due, must be alike.
				probed := slices.ContainsFunc(tt.upstreams, func(kind string) bool { return kind != harness.HTTP })
				var got [2][]string
				for i, g := range ways {
					g.Service(name, fields{"retries": 1, "proxy": json.RawMessage("{" + tt.proxy + "}")}, urls...)
					g.Route(name, name, tt.code, nil)
					start := time.Now()
					for n, status := range []int{200, 200, 500, 200, 200, 503, 200, 503, 503, 200, 503, 200} {
						req := harness.Request{URL: fmt.Sprintf("/%s?status=%d&body=%d", name, status, n)}
						if n%3 == 1 {
							req.Method, req.Body = http.MethodPost, strings.NewReader(strings.Repeat("x", 1000*n))
						}

						a := g.Do(req)
						if probed && n > 0 && time.Since(start) >= time.Second {
							break
						}
						health := g.Do(harness.Request{
							URL: g.Admin + "/dgate/api/v1/service/default/" + name + "/health",
						})
						if health.Status != http.StatusOK {
							t.Fatalf("reading the service's health after request %d: want 200, got %s", n, health)
						}

						got[i] = append(got[i], fmt.Sprint(
							a.Status, a.Body, a.Header["X-Seen"], a.Header["Set-Cookie"],
							failsField.FindAllString(health.Body, -1),
						))
					}
				}

				compared := min(len(got[0]), len(got[1]))
				t.Logf("comparing %d requests", compared)
				if diff := cmp.Diff(got[0][:compared], got[1][:compared]); diff != "" {
					t.Errorf("through Caddy's reverse proxy (-), on the fast path (+):\n%s", diff)
				}
			})
		}
	})
}

var failsField = regexp.MustCompile(`"fails":\s*\d+`)

func closeAfterRequest(c net.Conn) {
	if r, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
		_, _ = io.Copy(io.Discard, r.Body)
	}
}

// Uploads, and services with health checks, take the fast path, where least_conn sees their requests. Options that it
// lacks take the reverse proxy.
func TestServiceOptionsDecideOnFastPath(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	arrived, finish := make(chan string), make(chan struct{})
	var urls []string

	for range 2 {
		urls = append(urls, "http://"+listen(t, func(c net.Conn) {
			closeAfterRequest(c)
			arrived <- c.LocalAddr().String()
			<-finish
		}))
	}

	g.Service("plain", nil, urls[0])
	g.Service("buffered", fields{"proxy": fields{"response_buffers": 1000}}, urls[0])
	g.Service("balanced", fields{"proxy": fields{
		"load_balancing": fields{"selection_policy": fields{"policy": "least_conn"}},
		"health_checks":  fields{"passive": fields{"fail_duration": "1h", "unhealthy_request_count": 5}},
	}}, urls...)

	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(finish)
	upload := func(service string) string {
		g.Route(service, service, "", nil)
		clients.Go(func() {
			_, _ = harness.Do(t.Context(), harness.Request{
				Method: http.MethodPost,
				URL:    g.Site + "/" + service,
				Body:   strings.NewReader(strings.Repeat("x", 100_000)),
			})
		})
		return <-arrived
	}

	for range 5 {
		if first, second := upload("balanced"), upload("balanced"); first == second {
			t.Errorf("least_conn selected %s twice", first)
		}
	}

	if a := g.Do(harness.Request{URL: "/balanced"}); a.Status != http.StatusServiceUnavailable {
		t.Errorf("beyond unhealthy_request_count: %s", a)
	}
	upload("plain")
	upload("buffered")
	fast, slow := goroutinesIn(g, "(*fastPath).forward"), goroutinesIn(g, "reverseproxy.(*Handler).ServeHTTP")
	if fast != 11 || slow != 1 {
		t.Errorf("%d requests are on the fast path and %d in a reverse proxy, want 11 and 1", fast, slow)
	}
}
