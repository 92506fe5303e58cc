package node

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// storedAwaitedChange is what the stored canary waits for, from format 8 on.
const storedAwaitedChange = "route/default/canary"

// checkLimits checks that what limits.yaml lists takes effect. The options foreignRedirects, guard and concurrency are
// only compared with answers.json.
func (s *stored) checkLimits() {
	s.checkContains(s.get("/localized/de/page", http.StatusOK), "the path is /page")

	// The quota is one request, but the gateway's own errors do not count.
	s.get("/fair", http.StatusBadGateway)
	s.get("/fair", http.StatusBadGateway)

	s.checkEqual("the status for a listed tier", http.StatusOK, s.statusForTier("flex"))
	s.checkEqual("the status for an unlisted tier", http.StatusBadRequest, s.statusForTier("priority"))
}

func (s *stored) statusForTier(tier string) int {
	got, err := harness.Do(s.t.Context(), harness.Request{
		Method: http.MethodPost,
		URL:    s.Site + "/tiered/chat/completions",
		Header: http.Header{"Content-Type": {"application/json"}},
		Body:   strings.NewReader(`{"model": "large", "service_tier": "` + tier + `"}`),
	})
	s.must(err)
	return got.Status
}

// checkCanaryAwaiting checks that the stored canary keeps the change that it waits for.
func (s *stored) checkCanaryAwaiting() {
	var got candidate.Report
	s.getAdminData("/candidate", &got)
	s.checkEqual("the awaited changes", []string{storedAwaitedChange}, got.Awaiting)
}
