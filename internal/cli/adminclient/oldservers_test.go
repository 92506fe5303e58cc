package adminclient

import (
	"fmt"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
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
