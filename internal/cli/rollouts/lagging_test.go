package rollouts

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/cli/plan"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// clientOfLaggingNode returns a client that gets the data local, unless it asks for that of the leader. "" is a 404.
func clientOfLaggingNode(t *testing.T, local, leader string) *adminclient.Client {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		data := local
		if r.URL.Query().Get("consistency") == "strong" {
			data = leader
		}

		w.Header().Set("X-DGate-Index", "1")
		if data == "" {
			http.Error(w, `{"error": "there is no candidate", "code": "not_found"}`, http.StatusNotFound)
			return
		}
		fmt.Fprintf(w, `{"data": %s}`, data)
	}))
	t.Cleanup(server.Close)

	client, err := adminclient.New(adminclient.Options{Address: server.URL + "/dgate"})
	if err != nil {
		t.Fatal(err)
	}
	return client
}

func TestLeaderConfirmsThatCandidateIsGone(t *testing.T) {
	const own = `{"id": "1", "began": "2027-01-01T00:00:00Z", "tokenHash": "own"}`
	for name, tt := range map[string]struct {
		local, leader string
		wantBlame     bool
	}{
		"not there yet":  {local: "", leader: own},
		"earlier state":  {local: `{"id": "1", "began": "2027-01-01T00:00:00Z"}`, leader: own},
		"really removed": {wantBlame: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			first := &candidate.Report{ID: "1", TokenHash: "own"}
			w := &waiter{
				commands: &commands{Session: &session.Session{}},
				client:   clientOfLaggingNode(t, tt.local, tt.leader),
				report:   first,
			}

			err := w.pollUntil(t.Context(), func(r *candidate.Report) bool { return r != first })
			if w.endedByOthers != tt.wantBlame || w.report.TokenHash != "own" {
				t.Errorf("got %v and %+v, want the own token, and blame: %t", err, w.report, tt.wantBlame)
			}
		})
	}
}

func TestLeaderConfirmsOtherDeployment(t *testing.T) {
	const running = `[{"id": "2", "project": "shop", "state": "running"}]`
	for leader, wantBlame := range map[string]bool{"[]": false, running: true} {
		d := &deployment{
			client: clientOfLaggingNode(t, running, leader),
			plan:   &plan.Plan{Files: manifest.Files{Project: "shop"}},
		}

		_, err := d.otherCandidate(t.Context(), "1")
		if d.overtaken != wantBlame || (err != nil) != wantBlame {
			t.Errorf("the leader has %s: got %v, want blame: %t", leader, err, wantBlame)
		}
	}
}
