package node

import (
	"net/http"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// checkPartners checks that what partners.yaml lists takes effect. The options that need a server at a stored address
// are only compared with answers.json.
func (s *stored) checkPartners() {
	s.get("/expiring", http.StatusUnauthorized)
	s.get("/expiring", http.StatusOK, "Authorization", s.bearer("guest"))

	got, err := harness.Do(s.t.Context(), harness.Request{
		URL:    s.Site + "/partners/orders",
		Header: http.Header{"Host": {"partners.test"}},
	})
	s.must(err)
	s.checkEqual("the status without a client certificate", http.StatusForbidden, got.Status)
}
