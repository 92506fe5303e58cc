package node

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// respondByPath responds as the first segment of the path says.
func respondByPath(w http.ResponseWriter, r *http.Request) {
	beginAndPause := func(mediaType string) {
		w.Header().Set("Content-Type", mediaType)
		io.WriteString(w, "\n")
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	}

	switch strings.Split(r.URL.Path, "/")[1] {
	case "missing":
		http.NotFound(w, r)
	case "moved":
		http.Redirect(w, r, "/login", http.StatusFound)
	case "poll":
		time.Sleep(600 * time.Millisecond) //nolint:forbidigo // the upstream is well above the default limit on latency
	case "stall":
		beginAndPause("application/json")
	case "events":
		beginAndPause("text/event-stream")
	case "download":
		for r.Context().Err() == nil {
			io.WriteString(w, "more")
			w.(http.Flusher).Flush()
			time.Sleep(20 * time.Millisecond) //nolint:forbidigo // the upstream is slow; the test waits for nothing
		}
	}
}

// requestAndLeave sends a round of requests, whose clients each leave a second after the response has begun.
func requestAndLeave(t *testing.T, url string) {
	var clients sync.WaitGroup
	for range 30 {
		clients.Go(func() {
			ctx, leave := context.WithCancel(t.Context())
			defer leave()

			req, _ := http.NewRequestWithContext(ctx, http.MethodGet, url, http.NoBody)
			res, err := http.DefaultTransport.RoundTrip(req)
			if err != nil {
				return // the report counts
			}
			defer res.Body.Close()

			time.AfterFunc(time.Second, leave)
			_, _ = io.Copy(io.Discard, res.Body)
		})
	}
	clients.Wait()
}

// With its default limits, a canary stops a change that serves no client, and promotes a harmless one.
func TestCanaryDefaults(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	up := httptest.NewServer(http.HandlerFunc(respondByPath))
	t.Cleanup(up.Close)

	// Where latency is not the subject, a busy machine must not decide the result.
	const anyLatency = "&maxLatency=1h"

	for name, tt := range map[string]struct {
		from, to, query string
		abortReason     string
	}{
		"404s":                  {"/ok", "/missing", anyLatency, "4xx"},
		"redirects":             {"/ok", "/moved", anyLatency, "redirected"},
		"slow responses":        {"/ok", "/poll", "", "latency"},
		"stalled bodies":        {"/ok", "/stall", anyLatency, "have failed"},
		"an intended rejection": {"/ok", "/missing", anyLatency + "&max4xx=100", ""},
		"event streams":         {"/ok", "/events", anyLatency, ""},
		"abandoned downloads":   {"/ok", "/download", anyLatency, ""},
		"long polls":            {"/poll", "/poll/v2", "", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := fixture.Start(t, harness.DefaultCaddyfile)
			g.Service("up", nil, up.URL+tt.from)
			g.Route("up", "up", "", nil)

			change := fixture.Operation{Kind: "service", Put: fields{"name": "up", "urls": []string{up.URL + tt.to}}}
			id := g.Try("canary=50&canaryBy=request&step=1s&minRequests=60"+tt.query, change).ID
			report := g.AwaitReport(id, func(r *candidate.Report) bool {
				if !hasEnded(r) && r.Canary.Requests < 200 {
					requestAndLeave(t, g.Site+"/up")
				}
				return hasEnded(r)
			})

			want := candidate.Promoted
			if tt.abortReason != "" {
				want = candidate.Aborted
			}
			if report.State != want || !strings.Contains(report.Reason, tt.abortReason) {
				t.Errorf("the canary is %s (%q), want %s (%q)", report.State, report.Reason, want, tt.abortReason)
			}
		})
	}
}
