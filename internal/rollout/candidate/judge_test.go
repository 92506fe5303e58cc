package candidate

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
)

// send serves n requests of as many clients, of which the first bad get a status.
func (r *run) send(route string, inCanary bool, n, bad, status int) {
	for i := range n {
		request, got := OpenRequest{
			InCanary: inCanary,
			Route:    Route{Namespace: "n", Name: route},
			Client:   fmt.Sprint(r.now.Unix()*1000 + int64(i)),
		}, 200
		if i < bad {
			got = status
		}
		r.nodes[i%len(r.nodes)].CountResponse(&request, got, got >= 500)
	}
}

// sendByShare serves 100 requests by the current share. The percentages fail.
func (r *run) sendByShare(live, tried, status int) {
	n := int(r.rec.Share * 100)
	r.send("r", true, n, n*tried/100, status)
	r.send("r", false, 100-n, (100-n)*live/100, status)
}

func percentDuring(second, from, to, percent int) int {
	if second >= from && second < to {
		return percent
	}
	return 0
}

func TestJudge(t *testing.T) {
	staged := func(seconds int) *run { return newRun(2, time.Duration(seconds)*time.Second, 0.2, 1) }
	afterErrors := func(failed uint64) *run {
		r := newRun(1, time.Minute, 1)
		r.judge.setEarlier(
			map[Route]EarlierTraffic{{Namespace: "n", Name: "r"}: {Group: Group{Served: Served{1000, failed}}}},
		)
		return r
	}

	twoFail := func(status, healthy int) func(*run, int) {
		return func(r *run, _ int) {
			r.rec.Max4xx = new(0.05)
			r.send("r", false, 18, 0, 0)
			r.send("r", true, healthy, 0, 0)
			for _, client := range []string{"a", "b"} {
				r.nodes[0].CountResponse(
					&OpenRequest{InCanary: true, Route: Route{Namespace: "n", Name: "r"}, Client: client},
					status,
					status >= 500,
				)
			}
		}
	}

	for name, tt := range map[string]struct {
		run      *run
		traffic  func(r *run, second int)
		state    string
		from, to int // the second of the end
		reason   string
	}{
		"healthy": {staged(10), func(r *run, _ int) { r.sendByShare(5, 5, 500) }, Promoted, 20, 20, ""},
		"broken": {
			staged(10),
			func(r *run, _ int) { r.sendByShare(0, 100, 500) },
			Aborted,
			1,
			1,
			"20 of 20 requests have failed with the changes, and 0 of 80",
		},
		"no requests":      {staged(1), func(*run, int) {}, Running, 1000, 1000, ""},
		"a new guard":      {staged(10), func(r *run, _ int) { r.sendByShare(0, 100, 401) }, Promoted, 20, 20, ""},
		"a partial repair": {staged(20), func(r *run, _ int) { r.sendByShare(100, 20, 500) }, Promoted, 40, 40, ""},
		"max4xx": {staged(10), func(r *run, _ int) {
			r.rec.Max4xx = new(0.05)
			r.sendByShare(10, 50, 401)
		}, Aborted, 1, 10, "got a 4xx status"},
		"within maxErrors": {staged(30), func(r *run, _ int) {
			r.rec.MaxErrors = 0.3
			r.sendByShare(0, 20, 500)
		}, Promoted, 60, 60, ""},
		"a quiet route": {staged(10), func(r *run, second int) {
			r.sendByShare(0, 0, 500)
			if second%5 == 0 || (r.rec.Share == 1 && second%2 == 0) {
				r.send("quiet", true, 1, 1, 500)
			}
		}, Aborted, 1, 100, "on route n/quiet"},
		"one client is all": {
			newRun(1, 0, 1),
			func(r *run, s int) { r.nodes[0].CountResponse(&OpenRequest{InCanary: true}, 200, s%3 == 0) },
			Aborted,
			20,
			20,
			"",
		},
		"an outage of both": {
			staged(60),
			func(r *run, s int) { r.sendByShare(percentDuring(s, 0, 40, 100), percentDuring(s, 0, 40, 100), 500) },
			Promoted,
			120,
			240,
			"",
		},
		"a burst at 100%": {
			staged(20), func(r *run, s int) { r.sendByShare(0, percentDuring(s, 20, 30, 100), 500) }, Promoted, 40, 60, "",
		},
		"a burst of its own": {
			staged(60), func(r *run, s int) { r.sendByShare(0, percentDuring(s, 40, 45, 100), 500) }, Aborted, 41, 43, "",
		},
		"bad after a long run": {
			newRun(1, 0, 0.2),
			func(r *run, s int) { r.sendByShare(5, 5+percentDuring(s, 600, 1000, 45), 500) },
			Aborted,
			601,
			620,
			"",
		},
		"bad at the very end": {
			staged(200),
			func(r *run, s int) { r.sendByShare(0, percentDuring(s, 398, 1000, 20), 500) },
			Aborted,
			480,
			500,
			"has risen",
		},
		"as before the canary":  {afterErrors(50), func(r *run, _ int) { r.sendByShare(0, 5, 500) }, Promoted, 60, 60, ""},
		"worse than before":     {afterErrors(50), func(r *run, _ int) { r.sendByShare(0, 15, 500) }, Aborted, 1, 20, ""},
		"broken a second time":  {afterErrors(1000), func(r *run, _ int) { r.sendByShare(0, 100, 500) }, Aborted, 1, 1, ""},
		"its only clients fail": {newRun(1, time.Minute, 0.1), twoFail(500, 0), Aborted, 10, 10, "20 of 20"},
		"they fail, no steps":   {newRun(1, 0, 0.1), twoFail(500, 0), Aborted, 10, 10, "20 of 20"},
		"they are rejected":     {newRun(1, 0, 0.1), twoFail(401, 0), Aborted, 10, 10, "4xx"},
		"two of many fail":      {newRun(1, time.Minute, 0.5), twoFail(500, 16), Promoted, 60, 60, ""},
		"a node restarts at 100%": {staged(20), func(r *run, second int) {
			if second == 25 {
				r.nodes = []*Tally{NewTally(), NewTally()}
			}
			r.sendByShare(10, 10, 500)
		}, Promoted, 40, 40, ""},
	} {
		t.Run(name, func(t *testing.T) {
			state, second := tt.run.play(1000, func(second int) { tt.traffic(tt.run, second) })
			reason := tt.run.rec.Aborted
			if state != tt.state {
				t.Errorf("the canary is %s after %d s (%q), want %s", state, second, reason, tt.state)
			}
			if second < tt.from || second > tt.to {
				t.Errorf("the canary ran for %d s (%s, %q), want %d to %d s", second, state, reason, tt.from, tt.to)
			}
			if !strings.Contains(reason, tt.reason) {
				t.Errorf("reason for the abort = %q, want it to contain %q", reason, tt.reason)
			}
		})
	}
}

func TestHangingRequestsEndCanary(t *testing.T) {
	for _, healthy := range []int{0, 200} {
		synctest.Test(t, func(t *testing.T) {
			r := newRun(1, time.Second, 1)
			state, _ := r.play(400, func(int) {
				r.send("r", true, healthy, 0, 0)
				r.nodes[0].RegisterRequest(&OpenRequest{
					InCanary: true, Route: Route{Namespace: "n", Name: "hangs"}, Affected: func() bool { return true },
				})
				time.Sleep(time.Second)
			})
			if state != Aborted || !strings.Contains(r.rec.Aborted, "no response") {
				t.Errorf("beside %d healthy requests a second: %s %q", healthy, state, r.rec.Aborted)
			}
		})
	}
}

// A canary that fails every request is aborted, whichever nodes restart or are out of reach.
func TestFaultsPromoteNoBrokenCanary(t *testing.T) {
	random := seedtest.Rand(46, 1)
	for i := range 500 {
		r := newRun(3, time.Second, 1)
		r.rec.Schedule.MinRequests = 5
		restarted, d := false, Decision{}
		for second := 0; d == (Decision{}) && second < 1000; second++ {
			r.send("r", false, random.IntN(2)*max(0, 5-second), 0, 0)
			r.send("r", true, random.IntN(2)*random.IntN(12), 12, 500)
			if node := random.IntN(12); node < len(r.nodes) {
				r.nodes[node] = NewTally()
				if node == 0 {
					r.judge, restarted = Judge{}, true
				}
			}

			var reached []Counts
			for _, n := range r.nodes[:1+random.IntN(3)] {
				reached = append(reached, n.Counts())
			}
			sum := Sum(reached...)
			sum.Restarted, r.now = restarted, r.now.Add(time.Second)
			d = r.judge.Observe(r.rec, sum, len(reached), r.now)
		}
		if d.AbortReason == "" {
			t.Errorf("history %d: %+v", i, d)
		}
	}
}

func TestReportIsBounded(t *testing.T) {
	r := newRun(1, 0, 0.5)
	r.play(1000, func(int) { r.send("r", true, 1, 0, 0) })
	r.send("worst", true, 1, 1, 500)
	for i := range maxRoutes {
		r.send(fmt.Sprint(i), false, 1, 0, 0)
	}

	report := NewReport(r.rec, r.now)
	report.Counts = r.counts()
	if len(report.Routes) != 1+maxRoutes || report.Live.Requests != maxRoutes {
		t.Errorf(
			"counted %d routes and the live traffic %+v, want %d routes and %d requests",
			len(report.Routes), report.Live, 1+maxRoutes, maxRoutes,
		)
	}

	r.judge.CompleteReport(report)
	var sum Groups
	for _, p := range report.Timeline.Points {
		sum.add(p.Groups)
	}

	if n := len(report.Timeline.Points); n > maxPoints {
		t.Errorf("the timeline has %d points, want at most %d", n, maxPoints)
	}
	if sum.Canary.Requests != 1000 {
		t.Errorf("the timeline adds up to %+v, want 1000 requests to the canary", sum)
	}

	if len(report.Routes) != shownRoutes {
		t.Fatalf("the report shows %d routes, want %d: %+v", len(report.Routes), shownRoutes, report.Routes)
	}
	if report.Routes[0].Name != "worst" {
		t.Errorf(`the report shows the routes %+v, want "worst" first`, report.Routes)
	}
}

// Successes of the baseline alone do not show that the canary has recovered from a burst.
func TestCanaryWithoutSuccess(t *testing.T) {
	for shared, want := range map[int]string{0: Aborted, 1: Aborted, 4: Aborted, 5: Promoted, 25: Promoted} {
		r := newRun(1, time.Minute, 1)
		state, _ := r.play(1000, func(second int) {
			if second >= 20 && second < 25 {
				r.send("r", true, 5, 5, 500)
				n := (shared + second - 20) / 5
				r.send("r", false, n, n, 500)
			} else {
				r.send("r", false, 5, 0, 0)
			}
		})
		if state != want {
			t.Errorf("beside %d failures of the baseline: got %s, want %s", shared, state, want)
		}
	}
}
