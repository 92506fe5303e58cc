package rollouts

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func TestFailedChangeIsNotOfferedAsUntested(t *testing.T) {
	type counts = candidate.ResultCounts
	works := counts{Succeeded: 4}

	for name, tt := range map[string]struct {
		live, canary     counts
		byJudge, offered bool
		text             string
	}{
		"no request":         {live: works, offered: true, text: "too few requests"},
		"two failures":       {live: works, canary: counts{Failed: 2}, offered: true, text: "2 failed"},
		"three failures":     {live: works, canary: counts{Failed: 3}, text: "3 failed"},
		"three rejections":   {live: works, canary: counts{Rejected: 3}, text: "3 got 4xx"},
		"a failing baseline": {live: counts{Failed: 1}, canary: counts{Failed: 5}, offered: true, text: "5 failed"},
		"the judge's abort":  {live: works, canary: counts{Succeeded: 1, Failed: 2}, byJudge: true, text: "2 failed"},
		"another's abort":    {live: works, canary: works, byJudge: true, offered: true},
	} {
		t.Run(name, func(t *testing.T) {
			changes := []candidate.Change{
				{Kind: "route", Key: map[string]string{"namespace": "default", "name": "a"}, Action: adminapi.Changed},
			}
			d := &deployment{
				commands:  &commands{Session: new(session.Session)},
				rehearsal: &candidate.Report{Changes: changes},
			}
			d.rehearsal.Coverage = &candidate.Coverage{Reached: []int{0}, InUse: []int{0}}
			d.rehearsal.Coverage.Requests = map[int]uint64{0: 100}
			d.rehearsalDuration = 1
			d.deadline = 1
			d.addPrecaution("quiet:route/a", quietRouteExplanation)
			d.addStopReason("response:route/b:4xx", "route default/b rejects more requests")

			report := &candidate.Report{State: candidate.Aborted, Changes: changes}
			report.Trials = map[string]candidate.Trial{
				"route/default/a": {Responses: candidate.Evidence{Live: tt.live, Canary: tt.canary}},
			}
			if !tt.byJudge {
				report.Waiting = "waiting for requests"
			}

			got := d.stopAfterAbortedCanary(report).Error()
			if offered := strings.Contains(got, "--accept quiet:route/a"); offered != tt.offered {
				t.Errorf("after %v, the value is offered: %t, want %t:\n%s", tt.canary, offered, tt.offered, got)
			}
			if !strings.Contains(got, tt.text) {
				t.Errorf("after %v, the message lacks %q:\n%s", tt.canary, tt.text, got)
			}
		})
	}
}
