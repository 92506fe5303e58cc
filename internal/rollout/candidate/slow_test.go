package candidate

import (
	"testing"
	"time"
)

// The canary's first responses may come before any of the baseline. They are judged by the baseline all the same.
func TestResponsesBeforeTheBaseline(t *testing.T) {
	t.Parallel()
	const early, later = 15, 100
	const usual = 600 * time.Millisecond
	route := Route{Namespace: "n", Name: "r"}

	for name, tt := range map[string]struct {
		took time.Duration // the early responses
		want string
	}{
		"as slow as the baseline": {usual, Promoted},
		"slower":                  {2 * usual, Aborted},
	} {
		r := newRun(1, later*time.Second, 0.5)
		r.rec.MaxLatency = DefaultMaxLatency
		respond := func(inCanary bool, took time.Duration) {
			request := OpenRequest{Route: route, InCanary: inCanary, maxLatency: r.rec.MaxLatency}
			request.latency.Store(int64(took))
			r.nodes[0].CountResponse(&request, 200, false)
		}

		for range early {
			respond(true, tt.took)
		}
		state, _ := r.play(5000, func(second int) {
			if second < later {
				respond(false, usual)
				respond(true, usual)
			}
		})
		if state != tt.want {
			t.Errorf("%s: the canary is %s, want %s", name, state, tt.want)
		}
	}
}
