package candidate

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// A canary is not promoted above a limit, unless chance explains that. Neither a cold cache nor a failing baseline is
// evidence of harm.
func TestDoubtAbortsCanary(t *testing.T) {
	t.Parallel()
	type response struct {
		status, ms int
		cache      string
	}

	type cycle []response
	ok, slow, missing := response{200, 5, ""}, response{200, 1600, ""}, response{404, 5, ""}
	failed, hit, miss := response{503, 1, ""}, response{200, 1, "hit"}, response{200, 400, "miss"}
	poll := func(seconds int) response { return response{200, 1000 * seconds, ""} }
	polls := cycle{poll(2), poll(30), poll(11), poll(30), poll(30), poll(19), poll(6)}
	quick := Latency{P50: time.Millisecond, P95: time.Millisecond}
	for name, tt := range map[string]struct {
		live, tried cycle
		n           int // requests of each group
		earlier     Served
		doubt       string
	}{
		"quiet and healthy":  {live: cycle{ok}, tried: cycle{ok}, n: 20},
		"slow as before":     {live: cycle{slow}, tried: cycle{slow}, n: 40},
		"one failure in six": {live: cycle{ok}, tried: cycle{ok, ok, ok, ok, ok, failed}, n: 22, doubt: "3 of 22"},
		"some 4xx":           {live: cycle{ok}, tried: cycle{ok, ok, ok, ok, ok, missing}, n: 22, doubt: "4xx"},
		"a slow tail":        {live: cycle{ok}, tried: cycle{ok, ok, ok, ok, slow}, n: 20, doubt: "95th percentile"},
		"one failure":        {live: cycle{ok}, tried: append(slices.Repeat(cycle{ok}, 19), failed), n: 20},
		"long polls":         {live: polls, tried: append(polls[3:], polls[:3]...), n: 200},
		"no baseline":        {tried: cycle{slow}, n: 20, doubt: "latency"},
		"no success":         {live: cycle{missing}, tried: cycle{missing}, n: 20},
		"a cold cache":       {live: cycle{hit, hit, hit, miss}, tried: cycle{miss}, n: 400, earlier: Served{500, 0}},
		"only hits":          {cycle{hit}, cycle{miss}, 400, Served{500, 0}, ""},
		"slower misses":      {cycle{hit}, cycle{{200, 900, "miss"}}, 400, Served{500, 0}, "latency"},
		"an outage":          {cycle{failed}, cycle{slow, slow, missing}, 400, Served{500, 500}, ""},
		"a partial outage":   {cycle{failed, ok, failed, missing}, cycle{ok, ok, missing, missing}, 400, Served{}, ""},
	} {
		r, route := newRun(1, time.Duration(tt.n)*time.Second, 0.5), Route{Namespace: "n", Name: "r"}
		r.rec.Max4xx, r.rec.MaxLatency = new(DefaultMax4xx), DefaultMaxLatency
		earlier := map[Route]EarlierTraffic{route: {Group{Served: tt.earlier}, quick}}
		r.nodes[0].SetEarlierTraffic(earlier)
		r.judge.setEarlier(earlier)

		state, _ := r.play(5000, func(second int) {
			for group, responses := range []cycle{tt.live, tt.tried} {
				if second >= tt.n || responses == nil {
					continue
				}
				one := responses[second%len(responses)]
				request := OpenRequest{
					Route: route, InCanary: group == canary, maxLatency: r.rec.MaxLatency,
					HasCache: one.cache != "", CacheHit: one == hit,
				}
				if one == hit {
					request.TimeSavedByCache = time.Duration(miss.ms) * time.Millisecond
				}

				request.latency.Store(int64(one.ms) * int64(time.Millisecond))
				r.nodes[0].CountResponse(&request, one.status, one == failed)
			}
		})

		report := NewReport(r.rec, r.now)
		report.Conclude(r.rec, r.now)
		r.judge.CompleteReport(report)
		got, want := state+report.Verdict, Promoted
		if tt.doubt != "" {
			want = Aborted + Inconclusive
		}

		said := report.Reason + strings.Join(report.Doubts, "")
		if got != want {
			t.Errorf("%s: state and verdict = %s (%q), want %s", name, got, said, want)
		}
		if !strings.Contains(said, tt.doubt) {
			t.Errorf("%s: the report says %q, want the doubt %q", name, said, tt.doubt)
		}
		if tt.doubt == "" && said != "" {
			t.Errorf("%s: the report says %q, want no reason or doubt", name, said)
		}
	}
}

// By address, a client with slow uploads is in only one group, and says nothing about the change.
func TestSlowClientIsNoDoubt(t *testing.T) {
	t.Parallel()
	const clients, seconds = 12, 30
	for name, tt := range map[string]struct {
		isSlow func(client, second int) bool // in the canary
		want   string
	}{
		"one slow client": {func(client, _ int) bool { return client == 1 }, Promoted},
		"a tail for all":  {func(client, second int) bool { return (client/2+second)%6 == 0 }, Aborted},
	} {
		r, route := newRun(1, seconds*time.Second, 0.5), Route{Namespace: "n", Name: "r"}
		r.rec.MaxLatency = DefaultMaxLatency

		state, _ := r.play(5000, func(second int) {
			for client := range clients {
				request := OpenRequest{
					Route:      route,
					Client:     "10.0.0." + strconv.Itoa(client),
					InCanary:   client%2 == 1,
					maxLatency: r.rec.MaxLatency,
				}
				request.latency.Store(int64(5 * time.Millisecond))
				if request.InCanary && tt.isSlow(client, second) {
					request.latency.Store(int64(time.Second))
				}
				r.nodes[0].CountResponse(&request, 200, false)
			}
		})
		if state != tt.want {
			t.Errorf("%s: the canary is %s, want %s", name, state, tt.want)
		}
	}
}
