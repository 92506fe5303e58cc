package candidate

import (
	"crypto/sha256"
	"encoding/hex"
	"time"
)

// The places in which a request can carry the token of a canary.
const (
	// TokenCookie is the name of the cookie.
	TokenCookie = "dgate_canary"
	// TokenHeader is the name of the header, in canonical form.
	TokenHeader = "X-Dgate-Canary-Token" //nolint:gosec // a name, not a credential
)

// HashToken returns the SHA-256 digest of a token, in hexadecimal. The server stores only that.
func HashToken(token string) string {
	sum := sha256.Sum256([]byte(token))
	return hex.EncodeToString(sum[:])
}

// ServesOnlyToken reports whether r is a canary that only the requests with its token get.
func (r *Record) ServesOnlyToken() bool { return r.Mode == Canary && r.Share == 0 }

// HoldAbortReason returns the reason to abort a canary that has passed [Record.HoldUntil], or "".
func (r *Record) HoldAbortReason(now time.Time) string {
	if r.HoldUntil.IsZero() || now.Before(r.HoldUntil) {
		return ""
	}
	return inconclusivePrefix + "it was held for a test, and nobody has continued it in time"
}

// CountTokenRequest counts a request that has carried the canary's token.
func (t *Tally) CountTokenRequest() { t.tokenRequests.Add(1) }

// CountTokenAffected notes that the changes have affected a request of [Tally.CountTokenRequest].
func (t *Tally) CountTokenAffected() { t.tokenAffected.Add(1) }

// CountTokenFailed notes that a request of [Tally.CountTokenRequest] has failed.
func (t *Tally) CountTokenFailed() { t.tokenFailed.Add(1) }
