package request

import "github.com/dgate-io/caddy-dgate/internal/auth/identity"

// VerifiedClaims returns the claims of the user, or nil. Package adminext cannot import this package, so it calls the
// method through [identity.ClaimsHolder], on the request variable [stateKey].
func (s *State) VerifiedClaims() identity.Claims { return s.Script.Identity.Claims }

// HasConsumer implements [identity.ClaimsHolder].
func (s *State) HasConsumer() bool { return s.Script.Identity.Consumer != nil }

var _ identity.ClaimsHolder = (*State)(nil)
