package upstream

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"slices"
)

// HasSession reports whether the value of a sticky cookie stands for one of the service's current upstreams.
func (s *Service) HasSession(cookieValue string) bool {
	return slices.ContainsFunc(s.pool.Load().targets, func(t *Target) bool { return t.stickyValue() == cookieValue })
}

// stickyValue returns the value that Caddy's selection policy cookie sets for the target. Its key is empty, because a
// service cannot have the option secret.
func (t *Target) stickyValue() string {
	mac := hmac.New(sha256.New, nil)
	mac.Write([]byte(t.Dial))
	return hex.EncodeToString(mac.Sum(nil))
}
