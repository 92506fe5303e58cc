package adminclient

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

func TestCauseOfResponse(t *testing.T) {
	const oldMessage = "another candidate is active in namespace blog, since 2026-01-01T00:00:00Z: " +
		"promote or abort it first"

	for _, tt := range []struct {
		name string
		body string
		want resource.Cause
	}{
		{"reworded", `{"error":"busy","code":"conflict","cause":"candidate_active"}`, resource.CandidateActive},
		{"old server", `{"error":"` + oldMessage + `","code":"conflict"}`, resource.CandidateActive},
		{"the field wins", `{"error":"` + oldMessage + `","code":"conflict","cause":"other"}`, "other"},
		{"another conflict", `{"error":"the path is taken","code":"conflict"}`, ""},
		{"another code", `{"error":"` + oldMessage + `","code":"bad_request"}`, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			err := parseError(http.StatusBadRequest, "application/json", []byte(tt.body))

			if got := CauseOf(fmt.Errorf("start: %w", err)); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestProblemsOfResponse(t *testing.T) {
	const body = `{"error":"route shop/r: no \u001b service","code":"validation_failed","problems":[{
		"resource":{"kind":"route","namespace":"shop","name":"r"},
		"text":"no \u001b service",
		"missing":{"kind":"service","namespace":"shop","name":"s"}}]}`
	err := parseError(http.StatusBadRequest, "application/json", []byte(body))

	problems := resource.ProblemsOf(fmt.Errorf("apply: %w", err))
	if got := resource.JoinProblems(problems); got != err.Message {
		t.Fatalf("the problems say %q, but the message is %q", got, err.Message)
	}
	if want := (resource.Key{Kind: "service", Namespace: "shop", Name: "s"}); problems[0].Missing != want {
		t.Errorf("missing: got %v, want %v", problems[0].Missing, want)
	}
}

func TestCausesOfReport(t *testing.T) {
	const oldReason = "9 of 20 requests got a 4xx status with the changes"

	for _, tt := range []struct {
		name   string
		report string
		want   []candidate.Cause
	}{
		{"reworded", `{"reason":"refused","causes":["rejections"]}`, []candidate.Cause{candidate.CauseRejections}},
		{"old server", `{"reason":"` + oldReason + `"}`, []candidate.Cause{candidate.CauseRejections}},
		{"old server, waiting", `{"waiting":"` + oldReason + `"}`, []candidate.Cause{candidate.CauseRejections}},
		{"old server, in doubt", `{"reason":"inconclusive: too few"}`, []candidate.Cause{candidate.CauseInconclusive}},
		{"the field wins", `{"reason":"` + oldReason + `","causes":["other"]}`, []candidate.Cause{"other"}},
		{"another reason", `{"reason":"9 of 20 requests have failed with the changes"}`, nil},
	} {
		t.Run(tt.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.Header().Set("Content-Type", "application/json")
				w.Header().Set("X-DGate-Index", "1")
				fmt.Fprintf(w, `{"status_code":200,"data":%s}`, tt.report)
			}))
			defer server.Close()

			client, err := New(Options{Address: server.URL})
			if err != nil {
				t.Fatal(err)
			}

			report, err := client.Candidate(t.Context(), "id")
			if err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(report.Causes, tt.want) {
				t.Errorf("got %q, want %q", report.Causes, tt.want)
			}
		})
	}
}
