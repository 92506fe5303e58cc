package upstream

import (
	"context"
	"encoding/json"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

func withReadTimeout() resource.Service {
	return resource.Service{Proxy: json.RawMessage(`{"transport": {"read_timeout": "5s"}}`)}
}

func TestEndOfQuietBody(t *testing.T) {
	type end struct {
		after    time.Duration
		outcome  tail.Outcome
		status   int // that it counts as, if not 200
		failures uint64
	}
	const long = 24 * time.Hour
	var (
		abandoned = end{after: long, outcome: tail.Upstream, status: httpmsg.StatusClientClosed, failures: 1}
		timedOut  = end{after: 5 * time.Second, outcome: tail.Upstream, status: http.StatusBadGateway, failures: 1}
		normal    = end{after: long, outcome: tail.Success}
	)

	for name, tt := range map[string]struct {
		service   resource.Service
		mediaType string
		patience  time.Duration
		want      end
	}{
		"JSON":                       {mediaType: "application/json", patience: long, want: abandoned},
		"a client that leaves early": {patience: longWait / 2, want: end{after: longWait / 2, outcome: tail.Success}},
		"JSON lines":                 {mediaType: "application/x-ndjson", patience: long, want: normal},
		"events":                     {mediaType: "Text/Event-Stream;charset=utf-8", patience: long, want: normal},
		"JSON, read_timeout":         {withReadTimeout(), "application/json", long, timedOut},
		"JSON lines, read_timeout":   {withReadTimeout(), "application/x-ndjson", long, timedOut},
		"events, read_timeout":       {withReadTimeout(), "text/event-stream", long, normal},
		"gRPC, read_timeout":         {withReadTimeout(), "application/grpc", long, normal},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(tt.service, responds)
				ctx, cancel := context.WithTimeout(t.Context(), tt.patience)
				defer cancel()

				began := time.Now()
				c := f.get(ctx, feed+"?"+tt.mediaType)
				got := end{time.Since(began), c.Outcome, int(c.Status), f.health(0).Failures}
				if got != tt.want {
					t.Errorf("the response ended with %+v, want %+v", got, tt.want)
				}
			})
		})
	}
}

func TestUpstreamWithStalledBodiesIsAvoided(t *testing.T) {
	for name, patience := range map[string]time.Duration{"clients leave": 2 * time.Second, "they wait": time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(resource.Service{}, stalls, responds)
				clients := load{target: "/", every: time.Second / 4, patience: patience}

				clients.run(t, f, 11*time.Second)
				if got := clients.run(t, f, 100*time.Second); got != 10 {
					t.Errorf("the upstream whose bodies stall got %d requests in 100s, want 10 probes", got)
				}
				if up := f.health(0); !up.Healthy {
					t.Errorf("the upstream is %+v, want it healthy, because its bodies may only be quiet", up)
				}
			})
		})
	}
}

func TestReadTimeoutMakesUpstreamUnhealthy(t *testing.T) {
	for _, mode := range []string{stalls, hangs} {
		synctest.Test(t, func(t *testing.T) {
			f := newFleet(withReadTimeout(), mode)
			began := time.Now()
			for range maxFailureStreak {
				f.get(t.Context(), "/")
			}

			if took, up := time.Since(began), f.health(0); up.Healthy || took != 15*time.Second {
				t.Errorf("an upstream that %s is %+v after %s, want it unhealthy after 15s", mode, up, took)
			}
		})
	}
}

func TestReadTimeoutDoesNotCountClientsPauses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &client{fleet: newFleet(withReadTimeout(), responds), pause: time.Minute}
		c.upload(t.Context(), "/", false /* sized */, nil, time.Minute, time.Minute)
		if c.status != http.StatusOK || c.broken {
			t.Errorf("a client that pauses for a minute got %d (broken off: %t), want all of a 200", c.status, c.broken)
		}
	})
}
