package requests

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// clientPatience is how long the clients of these tests wait. The gateway blames an upstream after half a second.
const clientPatience = time.Second

// startHanging starts an upstream for HTTP/1.1 and h2c that never finishes a response, except that of /quick. If it
// sendsHeader, it stalls after the first bytes of a body of unknown length.
func startHanging(t *testing.T, sendsHeader bool) *httptest.Server {
	t.Helper()
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/quick" {
			return
		}
		if sendsHeader {
			w.Header().Set("Content-Type", "application/json")
			io.WriteString(w, "[")
			w.(http.Flusher).Flush()
		}
		<-r.Context().Done()
	}))

	up.Config.Protocols = new(http.Protocols)
	up.Config.Protocols.SetHTTP1(true)
	up.Config.Protocols.SetUnencryptedHTTP2(true)
	up.Start()
	t.Cleanup(func() {
		up.CloseClientConnections()
		up.Close()
	})
	return up
}

// leaveStalledBody requests a URL, and leaves when the body has kept it waiting.
func leaveStalledBody(t *testing.T, url string) {
	t.Helper()
	ctx, leave := context.WithCancel(t.Context())
	defer leave()

	req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
	res, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Error(err)
		return
	}
	defer res.Body.Close()

	if _, err := res.Body.Read(make([]byte, 1)); err != nil {
		t.Errorf("GET %s: got %v, want the first byte", url, err)
	}
	time.AfterFunc(clientPatience, leave)
	if _, err := io.ReadAll(res.Body); ctx.Err() == nil {
		t.Errorf("GET %s: the body ended with %v, want it to stall", url, err)
	}
}

func TestSilentReplicaIsAvoided(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	working := harness.NewUpstream(t, "working", harness.HTTP)

	g.Service("proxied", nil, working.URL, startHanging(t, false /* sendsHeader */).URL)
	g.Service("stalling", nil, working.URL, startHanging(t, true /* sendsHeader */).URL)
	g.Service("called", nil, working.URL, startHanging(t, false /* sendsHeader */).URL)
	g.Route("proxied", "proxied", "", nil)
	g.Route("stalling", "stalling", "", nil)
	g.Route("called", "", `import { service } from "dgate";
		export const requestHandler = () => service("called").fetch("/");`, nil)

	for _, route := range []string{"proxied", "stalling", "called"} {
		t.Run(route, func(t *testing.T) {
			t.Parallel()
			err := harness.Await(func() error {
				for i := range 10 {
					ctx, cancel := context.WithTimeout(t.Context(), clientPatience)
					got, err := harness.Do(ctx, harness.Request{URL: g.Site + "/" + route})
					cancel()
					if err != nil || got.Status != http.StatusOK {
						return fmt.Errorf("request %d got %v, %w; want 200 ten times in a row", i, got, err)
					}
				}
				return nil
			})
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// Clients that poll stay with their replica while it has nothing to say, and the other replica serves.
func TestQuietSocketIOReplicaKeepsSessions(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)

	sticky := fields{"proxy": fields{"load_balancing": fields{"selection_policy": fields{"policy": "cookie"}}}}
	g.Service("chat", sticky,
		"http://"+fixture.StartCounterpart(t, "websockets/pollserver.js"),
		"http://"+fixture.StartCounterpart(t, "websockets/pollserver.js"),
	)
	g.Route("chat", "chat", "", nil)

	client := fixture.Counterpart(t, "websockets/pollclients.js", g.Site, "/chat")
	if output, err := client.CombinedOutput(); err != nil {
		t.Errorf("the clients have failed: %v\n%s", err, output)
	}
}

func TestStalledBodyIsNoSuccess(t *testing.T) {
	t.Parallel()
	up := startHanging(t, true /* sendsHeader */)

	for _, scheme := range []string{"http", "h2c"} {
		t.Run(scheme, func(t *testing.T) {
			t.Parallel()
			g := fixture.Start(t, harness.DefaultCaddyfile)
			g.Service("up", nil, strings.Replace(up.URL, "http", scheme, 1))
			g.Route("plain", "up", "", nil)
			g.Route("worker", "up", `export default { fetch: (request) => fetch(request) };`, nil)

			leaveStalledBody(t, g.Site+"/plain")
			failure := g.AwaitFailures("route=plain", 1)[0]
			got := fmt.Sprint(failure.Status, " ", failure.Outcome, " ", failure.Reason)
			g.WantText("the failure", got, "499 upstream ", up.Listener.Addr().String(), "stalled")

			leaveStalledBody(t, g.Site+"/worker")
			if got := g.AwaitFailures("route=worker", 1)[0]; got.Status != 499 {
				t.Errorf("the Worker's request counts as %d, want 499", got.Status)
			}

			g.AwaitCounts("/services", "default/up 0 2 0")
			if got := serviceHealth(g, "up").Upstreams[0]; !got.Healthy {
				t.Errorf("the upstream is %+v, want it healthy", got)
			}
		})
	}
}

// Other streams keep the connection busy.
func TestReadTimeoutEndsStalledHTTP2Body(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.Caddyfile)
	up := startHanging(t, true /* sendsHeader */)
	limit := fields{"proxy": fields{"transport": fields{"protocol": "http", "read_timeout": "2s"}}}
	g.Service("up", limit, strings.Replace(up.URL, "http", "h2c", 1))
	g.Route("up", "up", "", nil)

	ended := make(chan error, 1)
	go func() {
		_, err := harness.Do(t.Context(), harness.Request{URL: g.Site + "/up/stall"})
		ended <- err
	}()
	g.Eventually(func() error {
		g.Send("GET /up/quick")
		if len(ended) == 0 {
			return fmt.Errorf("the stalled response is still open, want it ended after %v", limit)
		}
		return nil
	})

	if err := <-ended; err == nil {
		t.Error("the client got a complete response, want a broken one")
	}
	failure := g.AwaitFailures("route=up", 1)[0]
	got := fmt.Sprint(failure.Status, " ", failure.Outcome, " ", failure.Reason)
	g.WantText("the failure", got, "502 upstream ", "no data within read_timeout")
}

func TestCanaryWithStalledBodiesIsAborted(t *testing.T) {
	t.Parallel()
	g := fixture.Start(t, fixture.CanarySite)
	g.Service("up", nil, harness.NewUpstream(t, "up", harness.HTTP).URL)
	g.Route("up", "up", "", nil)

	stalling := startHanging(t, true /* sendsHeader */)
	change := fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{stalling.URL}}}
	id := g.Try("canary=50", change).ID

	clients := fixture.NewLoad(g)
	defer clients.End()
	for client := range 40 {
		clients.Run(func(int) error {
			ctx, cancel := context.WithTimeout(t.Context(), clientPatience)
			defer cancel()
			address := http.Header{"X-Forwarded-For": {fmt.Sprint("10.0.0.", client)}}
			_, _ = harness.Do(ctx, harness.Request{URL: g.Site + "/up", Header: address}) // the report counts
			<-ctx.Done()
			return nil
		})
	}

	report := g.AwaitReport(id, func(r *candidate.Report) bool { return r.State != candidate.Running })
	if report.State != candidate.Aborted {
		t.Errorf("the canary is %s, want it aborted", report.State)
	}
}
