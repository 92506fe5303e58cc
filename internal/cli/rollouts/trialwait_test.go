package rollouts

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/cli/adminclient"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// The command deploy reads the waiter's report also after an error.
func TestReportSurvivesFailedReadAfterAbort(t *testing.T) {
	// The canary has ended by itself, and then the token is revoked.
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("X-DGate-Index", "1")
		if r.Method == http.MethodDelete {
			http.Error(w, `{"error": "there is no candidate", "code": "not_found"}`, http.StatusNotFound)
			return
		}
		http.Error(w, `{"error": "unknown token", "code": "unauthorized"}`, http.StatusUnauthorized)
	}))
	defer srv.Close()
	client, err := adminclient.New(adminclient.Options{Address: srv.URL + "/dgate"})
	if err != nil {
		t.Fatal(err)
	}

	running := &candidate.Report{ID: "1", Mode: candidate.Canary, State: candidate.Running}
	w := &waiter{client: client, report: running}
	interrupted, cancel := context.WithCancel(t.Context())
	cancel()

	if err := w.abortCanary(interrupted); resource.CodeOf(err) != resource.Unauthorized {
		t.Errorf("got %v, want the error of the read", err)
	}
	if w.report != running {
		t.Errorf("the report is %+v, want the last one that was read", w.report)
	}
}
