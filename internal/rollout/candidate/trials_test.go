package candidate

import (
	"testing"
	"time"
)

// Clients see only successes, because the service's first URL works.
func TestAddedURLIsJudgedByItsOwnAttempts(t *testing.T) {
	const service = "service/n/s"
	works := ResultCounts{Succeeded: 10}
	oftenMissing := ResultCounts{Succeeded: 7, Rejected: 3}

	for name, tt := range map[string]struct {
		live, added ResultCounts
		want        string
	}{
		"no attempt":        {live: works, want: Running},
		"one success":       {live: works, added: ResultCounts{Succeeded: 1, Failed: 3}, want: Promoted},
		"two failures":      {live: works, added: ResultCounts{Failed: 2}, want: Running},
		"three failures":    {live: works, added: ResultCounts{Failed: 3}, want: Aborted},
		"an outage":         {live: ResultCounts{Failed: 1}, added: ResultCounts{Failed: 3}, want: Promoted},
		"a login":           {live: ResultCounts{Redirected: 1}, added: ResultCounts{Redirected: 3}, want: Promoted},
		"a dead login":      {live: ResultCounts{Redirected: 1}, added: ResultCounts{Failed: 3}, want: Aborted},
		"a new login":       {added: ResultCounts{Redirected: 3}, want: Promoted},
		"a few common 404s": {live: oftenMissing, added: ResultCounts{Rejected: 4}, want: Running},
		"nothing but 404s":  {live: oftenMissing, added: ResultCounts{Rejected: 20}, want: Aborted},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRun(2, time.Second, 0.5)
			r.rec.Awaited = []string{service}
			r.rec.AwaitedURLs = map[string][]int{service: {1}}

			rehearsal := NewTally()
			rehearsal.CountTrial(service, Trial{Attempts: Evidence{Live: tt.live}})
			r.nodes[0].InheritBaseline(rehearsal)
			for i, counts := range []ResultCounts{works, tt.added} {
				trial := Trial{Attempts: Evidence{Canary: counts}, URLs: map[int]ResultCounts{i: counts}}
				r.nodes[i].CountTrial(service, trial)
			}

			if got, _ := r.play(5, func(int) { r.sendByShare(0, 0, 0) }); got != tt.want {
				t.Errorf(
					"with %v at the added URL, the canary is %s %q, want %s",
					tt.added,
					got,
					r.rec.Aborted,
					tt.want,
				)
			}
		})
	}
}
