package adminclient

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

func TestCauseOfResponse(t *testing.T) {
	const body = `{"error":"busy","code":"conflict","cause":"candidate_active"}`
	err := parseError(http.StatusBadRequest, "application/json", []byte(body))

	if got := CauseOf(fmt.Errorf("start: %w", err)); got != resource.CandidateActive {
		t.Errorf("got %q, want %q", got, resource.CandidateActive)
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
