package upstream

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const firstPolicy = `{"load_balancing": {"selection_policy": {"policy": "first"}}}`

// sticky is a service whose policy ties each client to an upstream. The field home of a client says to which.
func sticky() resource.Service {
	return resource.Service{Proxy: json.RawMessage(`{"load_balancing": {"selection_policy": {"policy": "cookie"}}}`)}
}

// load is a steady stream of clients.
type load struct {
	target   string        // the path and query
	home     *int          // see client
	every    time.Duration // between two clients
	patience time.Duration // after which a client leaves
}

// run sends clients for a time, and returns how many of them the first upstream has got. It does not wait for them.
func (l load) run(t *testing.T, f *fleet, duration time.Duration) (atFirst int) {
	t.Helper()
	var clients sync.WaitGroup
	t.Cleanup(clients.Wait)

	for range duration / l.every {
		before := f.arrivalsAt(0)
		clients.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), l.patience)
			defer cancel()
			c := &client{fleet: f, home: l.home}
			c.serve(httptest.NewRequestWithContext(ctx, http.MethodGet, l.target, http.NoBody))
		})

		synctest.Wait()
		atFirst += f.arrivalsAt(0) - before
		time.Sleep(l.every)
	}
	return atFirst
}

func TestSilentUpstreamIsAvoided(t *testing.T) {
	for name, patience := range map[string]time.Duration{"clients leave": 2 * time.Second, "they wait": time.Hour} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(resource.Service{}, hangs, responds)
				clients := load{target: "/", every: time.Second / 4, patience: patience}

				waiting := clients.run(t, f, 11*time.Second)
				if got := clients.run(t, f, 40*time.Second); got != 4 {
					t.Errorf("the silent upstream got %d requests in 40s, want 4 probes", got)
				}
				if up := f.health(0); !up.Healthy {
					t.Errorf("the upstream after 51s is %+v, want it to count as healthy", up)
				}
				if got := f.health(0).Requests; patience == time.Hour && got != waiting+4 {
					t.Errorf("%d requests are waiting for the upstream, want all %d", got, waiting+4)
				}

				clients.run(t, f, 15*time.Second)
				if up := f.health(0); up.Healthy || up.Error != hungProblem {
					t.Errorf("the upstream after 66s is %+v, want the error %q", up, hungProblem)
				}

				// The old requests still hang.
				f.set(0, responds)
				clients.run(t, f, 31*time.Second)
				if got := clients.run(t, f, 10*time.Second); got != 20 || !f.health(0).Healthy {
					t.Errorf("the recovered upstream got %d of 40 requests and is %+v, want 20", got, f.health(0))
				}
			})
		})
	}
}

func TestSlowUpstreamIsBetterThanOneThatFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, hangs, busy)
		clients := load{target: "/", every: time.Second, patience: time.Hour}
		if got := clients.run(t, f, 2*time.Minute); got != 60 {
			t.Errorf("the slow upstream got %d of 120 requests, want 60", got)
		}
	})
}

func TestSlowUpstreamsShareTheLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, responds, responds)
		clients := load{target: poll + "?45s", every: time.Second, patience: time.Hour}
		if got := clients.run(t, f, 10*time.Minute); got < 295 || got > 305 {
			t.Errorf("one of two equally slow upstreams got %d of 600 requests, want about half", got)
		}
		if got := f.logs.Len(); got != 0 {
			t.Errorf("the log has %v, want nothing", f.logs.All())
		}
	})
}

func TestStandbyTakesOverFromHungUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{Proxy: json.RawMessage(firstPolicy)}, hangs, responds)
		clients := load{target: "/", home: new(0), every: time.Second, patience: 2 * time.Second}

		if got := clients.run(t, f, 59*time.Second); got != 59 {
			t.Errorf("%d of 59 clients stayed with their upstream in its first minute of silence, want all", got)
		}
		clients.run(t, f, 3*time.Second)
		if got := clients.run(t, f, time.Minute); got != 2 {
			t.Errorf("the hung upstream got %d requests in a minute, want 2 probes", got)
		}
	})
}

func TestSessionsLeaveHungUpstreamOnceAnotherSucceeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(sticky(), hangs, responds)
		clients := load{target: "/", home: new(0), every: time.Second, patience: 2 * time.Second}
		if got := clients.run(t, f, 2*time.Minute); got != 120 {
			t.Errorf("%d of 120 clients stayed with their upstream while no other had served any, want all", got)
		}

		load{target: "/", home: new(1), every: time.Second, patience: time.Second}.run(t, f, time.Second)
		if got := clients.run(t, f, time.Minute); got != 2 {
			t.Errorf("the hung upstream got %d requests in a minute, want 2 probes", got)
		}
	})
}

// A broadcast makes all clients poll again at once, and then the upstream has nothing to say for a long time.
func TestTiedClientsStayThroughLongPolls(t *testing.T) {
	for name, patience := range map[string]time.Duration{"clients wait": time.Hour, "they have left": time.Second} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(sticky(), responds, responds)
				polls := load{target: poll + "?10m", home: new(0), every: time.Millisecond, patience: patience}
				polls.run(t, f, 5*time.Millisecond)
				load{target: "/", home: new(1), every: time.Second, patience: time.Hour}.run(t, f, 4*time.Minute)

				page := load{target: poll + "?2s", home: new(0), every: time.Millisecond, patience: time.Hour}
				if got := page.run(t, f, 6*time.Millisecond); got != 6 || !f.health(0).Healthy {
					t.Errorf("%d of 6 requests stayed with the upstream, which is %+v; want all", got, f.health(0))
				}
			})
		})
	}
}

func TestSlowUploadsAreNoHang(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{Proxy: json.RawMessage(firstPolicy)}, responds, responds)
		var clients sync.WaitGroup
		for range 12 {
			clients.Go(func() {
				c := &client{fleet: f, home: new(0)}
				c.upload(t.Context(), "/", false /* sized */, nil, time.Minute, time.Minute, time.Minute)
				if c.status != http.StatusOK || c.from != "0" {
					t.Errorf("an upload got %d from upstream %q, want 200 from 0", c.status, c.from)
				}
			})
			time.Sleep(10 * time.Second)
		}

		if up := f.health(0); !up.Healthy {
			t.Errorf("the upstream of slow uploads is %+v, want it healthy", up)
		}
		clients.Wait()
	})
}

func TestDefaultRequestTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		service     resource.Service
		contentType string
		status      int
		after       time.Duration
	}{
		"plain": {status: http.StatusGatewayTimeout, after: 15 * time.Minute},
		"gRPC":  {contentType: "application/grpc+proto", status: http.StatusOK, after: time.Hour},
		"gRPC with a timeout": {
			service:     resource.Service{RequestTimeout: resource.Duration(time.Minute)},
			contentType: "application/grpc", status: http.StatusGatewayTimeout, after: time.Minute,
		},
		"a longer totalTimeout": {
			service: resource.Service{TotalTimeout: resource.Duration(2 * time.Hour)},
			status:  http.StatusOK, after: time.Hour,
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := &client{fleet: newFleet(tt.service, responds)}
				r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, report, http.NoBody)
				r.Header.Set("Content-Type", tt.contentType)

				began := time.Now()
				c.serve(r)
				if took := time.Since(began); c.status != tt.status || took != tt.after {
					t.Errorf("the report got %d after %s, want %d after %s", c.status, took, tt.status, tt.after)
				}
			})
		})
	}
}

// Each of these keeps a healthy upstream from sending a header for a while, and then a slow request arrives.
func TestQuietMinuteIsNoHang(t *testing.T) {
	for name, earlier := range map[string]load{
		"clients have left their polls": {target: poll + "?25s", patience: time.Second},
		"downloads are flowing":         {target: trickles, patience: time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFleet(sticky(), responds, responds)
				earlier.home, earlier.every = new(0), time.Millisecond
				earlier.run(t, f, 3*time.Millisecond)
				other := load{target: "/", home: new(1), every: time.Millisecond, patience: time.Hour}
				other.run(t, f, time.Millisecond)

				slow := load{target: poll + "?10m", home: new(0), every: 28 * time.Second, patience: time.Hour}
				if earlier.target == trickles {
					slow.run(t, f, 56*time.Second)
				} else {
					time.Sleep(56 * time.Second)
				}
				slow.run(t, f, 28*time.Second)

				page := load{target: poll + "?2s", home: new(0), every: time.Millisecond, patience: time.Hour}
				if got := page.run(t, f, 6*time.Millisecond); got != 6 || !f.health(0).Healthy {
					t.Errorf("%d of 6 requests stayed with the upstream, which is %+v; want all", got, f.health(0))
				}
			})
		})
	}
}

func TestOnlyUpstreamStaysHealthyWhileSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, responds)
		load{target: poll + "?80s", every: time.Second, patience: time.Hour}.run(t, f, 75*time.Second)
		if up := f.health(0); !up.Healthy {
			t.Errorf("the upstream is %+v, want it healthy", up)
		}
	})
}

func TestBurstIsSharedWithSlowUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, responds, responds)
		for range 3 { // they take turns
			load{target: poll + "?40s", every: time.Millisecond, patience: time.Hour}.run(t, f, time.Millisecond)
			f.get(t.Context(), "/")
		}
		time.Sleep(11 * time.Second)

		burst := load{target: poll + "?30s", every: time.Second / 5, patience: time.Hour}
		if got := burst.run(t, f, 8*time.Second); got != 15 {
			t.Errorf("the upstream got %d of 40 requests, want half of those after the first 2s, which is 15", got)
		}
	})
}

func TestStreamsThatNeverBeginAreAvoided(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, mute, responds)
		clients := load{target: feed + "?text/event-stream", every: time.Second, patience: time.Minute}

		clients.run(t, f, 11*time.Second)
		if got := clients.run(t, f, 40*time.Second); got != 4 {
			t.Errorf("the upstream that sends no event got %d requests in 40s, want 4 probes", got)
		}
	})
}

func TestImpatientClientsAvoidSilentUpstream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(resource.Service{}, hangs, responds)
		clients := load{target: "/", every: time.Second / 4, patience: longWait / 2}

		clients.run(t, f, 11*time.Second)
		if got := clients.run(t, f, 40*time.Second); got != 4 {
			t.Errorf("the silent upstream got %d requests in 40s, want 4 probes", got)
		}
	})
}
