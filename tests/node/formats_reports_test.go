package node

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// storedJobError is what testdata/formats/report.ts throws.
const storedJobError = "the printer is on fire"

// failJob runs the job of reports.yaml, whose failure the store records.
func (s *stored) failJob(cli string) {
	out, _ := s.Command(s.t.Context(), cli, "schedule", "run", "report").CombinedOutput()
	s.checkContains(string(out), storedJobError)
}

// checkReports checks what reports.yaml lists, and the failure of its job. The options http2Window and secret_in_body
// are only compared with answers.json.
func (s *stored) checkReports() {
	s.checkReencodedList()
	s.checkFailedJob()
}

// checkReencodedList checks that a revocation list counts although its issuer is encoded differently than its CA.
func (s *stored) checkReencodedList() {
	type list struct {
		Issuer  string
		Revoked int
	}

	var status struct{ ClientCRLs []list }
	s.getAdminData("/api/v1/domain/reencoded/reencoded/status", &status)
	s.checkEqual("the revocation lists", []list{{Issuer: "CN=a", Revoked: 1}}, status.ClientCRLs)
}

// checkFailedJob checks that the job's alert still fires, and that its error is known.
func (s *stored) checkFailedJob() {
	const failing = `dgate_job_failing{module="report",namespace="default"} 1`
	s.must(harness.Await(func() error { // a node loads its modules in the background
		metrics, err := harness.Get(s.Admin + "/dgate/metrics")
		if err == nil && !strings.Contains(metrics.Body, failing) {
			err = fmt.Errorf("want %s in the metrics:\n%s", failing, metrics)
		}
		return err
	}))

	var got traffic.Runs
	s.getAdminData("/stats/runs?namespace=default", &got)
	for _, run := range got.Runs {
		if run.Module == "report" && strings.Contains(run.Error, storedJobError) {
			return
		}
	}
	s.t.Errorf("got the runs %+v, want one of the module report with the error %q", got.Runs, storedJobError)
}

// checkMaxWait checks that the stored cache stops waiting for the response to another request. It changes a service.
func (s *stored) checkMaxWait() {
	// The upstream responds only when it has both requests.
	var arrivals atomic.Int32
	bothArrived := make(chan struct{})
	upstream := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, _ *http.Request) {
		if arrivals.Add(1) == 2 {
			close(bothArrived)
		}
		select {
		case <-bothArrived:
		case <-s.t.Context().Done():
		}
	}))
	s.t.Cleanup(upstream.Close)
	s.run("dgate-cli", "service", "set", "reports", "urls="+upstream.URL)

	var clients sync.WaitGroup
	for range 2 {
		clients.Go(func() {
			got, err := harness.Get(s.Site + "/reports")
			if err != nil || got.Status != http.StatusOK {
				s.t.Errorf("GET /reports beside another request = %v, %v, want status 200", got, err)
			}
		})
	}
	clients.Wait()
}
