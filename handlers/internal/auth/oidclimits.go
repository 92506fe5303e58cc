package auth

import (
	"errors"
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/streamwatch"
)

// Steps with different limits can share a session. It therefore stores when things happened, and each step applies its
// own limits to each request. A session of an older release lacks these times, and so is beyond any limit.

// checkTimeLimits validates RenewAfter and MaxSession.
func (o *OIDC) checkTimeLimits() error {
	if o.RenewAfter != 0 && time.Duration(o.RenewAfter) < time.Second {
		return errors.New("renew_after must be a second or more, such as 5m")
	}
	if o.MaxSession != 0 && time.Duration(o.MaxSession) < time.Second {
		return errors.New("max_session must be a second or more, such as 8h")
	}
	return nil
}

// isTooOld reports whether a session has reached max_session.
func (o *OIDC) isTooOld(s *session) bool {
	return o.MaxSession > 0 && time.Since(s.LoggedIn) >= time.Duration(o.MaxSession)
}

// isOverdue reports whether a session has reached renew_after.
func (o *OIDC) isOverdue(s *session) bool {
	return o.RenewAfter > 0 && time.Since(s.Confirmed) >= time.Duration(o.RenewAfter)
}

// sessionWatch ends a stream by the session with which it began.
type sessionWatch struct {
	streamwatch.Watch
	policy  *OIDC
	session *session
}

// serveUntilExpiry passes a request to next. If it is a stream, it ends as close_on_expiry says.
func (o *OIDC) serveUntilExpiry(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler, s *session) error {
	if isFalse(o.CloseOnExpiry) {
		return next.ServeHTTP(w, r)
	}
	watch := &sessionWatch{policy: o, session: s}
	return watch.Serve(w, r, next, watch)
}

// Follow implements [streamwatch.Credential].
func (w *sessionWatch) Follow(stream *streamwatch.Stream) {
	switch o := w.policy; {
	case o.CloseOnExpiry != nil:
		stream.ExpireAt(o.endOfStreams(w.session))
	case o.MaxSession > 0:
		stream.ExpireByDefaultAt(w.session.LoggedIn.Add(time.Duration(o.MaxSession)))
	default:
		stream.ExpireByDefaultAt(w.session.End.Add(streamGrace))
	}
}

// endOfStreams returns when "close_on_expiry: true" ends a stream that begins now.
func (o *OIDC) endOfStreams(s *session) time.Time {
	end := s.End
	if limit := s.LoggedIn.Add(time.Duration(o.MaxSession)); o.MaxSession > 0 && limit.Before(end) {
		end = limit
	}

	confirmed := s.Confirmed
	if o.isOverdue(s) { // the provider is down, which must not end each stream at once
		confirmed = time.Now()
	}
	if limit := confirmed.Add(time.Duration(o.RenewAfter)); o.RenewAfter > 0 && limit.Before(end) {
		end = limit
	}
	return end
}
