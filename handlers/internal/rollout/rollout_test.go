package rollout

import (
	"net/http"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/change/changetest"
	"github.com/dgate-io/caddy-dgate/internal/change/overlay"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// An ended rehearsal leaves no state, even if a request finishes after it.
func TestEndedRehearsalLeavesNoState(t *testing.T) {
	engine := func() *gateway.Gateway { return gateway.New(js.Options{}, gateway.Options{Logger: zap.NewNop()}) }
	env := Env{Gateway: engine(), Chains: chain.NewSet(caddy.Context{}, policy.SiteEnv), Queue: new(Queue)}
	env.Gateway.NewReplayGateway = engine
	if _, err := env.Gateway.CompileStored(changetest.New(t).DB()); err != nil {
		t.Fatal(err)
	}

	queue := env.Queue
	if queue.ensureState("a", env.Chains, env.Gateway.Rehearser("a")) == nil {
		t.Fatal("the rehearsal has no state")
	}
	env.Gateway.ReleaseRehearser("a")
	if len(queue.states) > 0 {
		t.Error("the state outlives the rehearsal")
	}

	late := &Request{
		env: env, candidate: &gateway.Candidate{Record: &candidate.Record{ID: "a"}, Tally: candidate.NewTally()},
	}
	late.rerouted, late.recording = true, new(recording)
	late.watchAttempts(t.Context())
	late.view = late.candidate.Overlay.View(overlay.Baseline)
	late.candidate.Tally.RegisterRequest(&late.tallyEntry)
	late.End(http.StatusOK, http.StatusOK, new(request.State))

	if c := late.candidate.Tally.Counts(); c.Skipped != 1 {
		t.Errorf("counts after a late request = %+v, want 1 skipped", c)
	}
	if !late.candidate.Tally.Idle() {
		t.Error("the tally is busy after the late request has ended, want it idle")
	}
	if len(queue.states) > 0 {
		t.Errorf("a late request left %d rehearsal states, want none", len(queue.states))
	}
}
