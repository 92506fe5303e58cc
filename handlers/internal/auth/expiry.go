package auth

import (
	"errors"
	"net/http"
	"strconv"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
)

// streamGrace is how long a stream outlives its token by default. Some applications open a WebSocket with a ticket that
// lasts seconds, and their clients should not have to reconnect that often.
const streamGrace = time.Hour

// tokenWatch ends a stream by the claim exp of its token.
type tokenWatch struct {
	streamwatch.Watch
	claims identity.Claims
	leeway time.Duration
	atOnce bool // close_on_expiry is true
}

// serveUntilExpClaim passes a request to next. If it is a stream, it ends after the time in the claim exp, as the
// option closeOnExpiry says. Without that claim, nothing expires.
func serveUntilExpClaim(
	w http.ResponseWriter, r *http.Request, next caddyhttp.Handler,
	claims identity.Claims, leeway time.Duration, closeOnExpiry *bool,
) error {
	if claims["exp"] == nil || isFalse(closeOnExpiry) {
		return next.ServeHTTP(w, r)
	}

	watch := &tokenWatch{claims: claims, leeway: leeway, atOnce: closeOnExpiry != nil}
	if watch.atOnce {
		if _, ok := expiryOf(claims); !ok {
			err := errors.New("close_on_expiry needs the claim exp as a number of seconds since 1970")
			return caddyhttp.Error(http.StatusInternalServerError, err)
		}
	}
	return watch.Serve(w, r, next, watch)
}

// Follow implements [streamwatch.Credential].
func (t *tokenWatch) Follow(s *streamwatch.Stream) {
	// A hook's exp may mean something else, such as 0 for never, or a lifetime in seconds.
	const earliestYear = 1990

	switch expiry, ok := expiryOf(t.claims); {
	case t.atOnce:
		s.ExpireAt(expiry.Add(t.leeway))
	case ok && expiry.Year() >= earliestYear:
		s.ExpireByDefaultAt(expiry.Add(max(streamGrace, t.leeway)))
	}
}

// expiryOf returns the time in the claim exp, and reports whether that is a number.
func expiryOf(claims identity.Claims) (time.Time, bool) {
	const maxSeconds = 1 << 40 // prevents an overflow
	seconds, err := strconv.ParseFloat(claims.Text("exp"), 64)
	return time.UnixMilli(int64(min(seconds, maxSeconds) * 1000)), err == nil
}

// isFalse reports whether an option is explicitly false.
func isFalse(option *bool) bool { return option != nil && !*option }
