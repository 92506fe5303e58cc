package node

import (
	"encoding/base64"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

const storedCanaryToken = "fixture-token-of-the-canary"

// checkStaff checks that what staff.yaml lists takes effect. The options that need TLS, or a server at a stored
// address, are only compared with answers.json.
func (s *stored) checkStaff() {
	basic := func(credentials string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(credentials))
	}

	s.get("/staff", http.StatusUnauthorized)
	s.get("/staff", http.StatusUnauthorized, "Authorization", basic("ada:wrong"))
	s.get("/staff", http.StatusOK, "Authorization", basic("ada:open sesame"))
}

// checkCanaryToken checks that the stored canary still has its token.
func (s *stored) checkCanaryToken() {
	var got candidate.Report
	s.getAdminData("/candidate", &got)
	s.checkEqual("the hash of the canary's token", candidate.HashToken(storedCanaryToken), got.TokenHash)
}
