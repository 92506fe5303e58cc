package request

import (
	"net/http"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// Caddy's read_body_idle limits the pauses of all request bodies, or of none. A quiet gRPC stream needs no limit, while
// a refused upload needs a short one. So unless the user has chosen a duration, the gateway sets it for each request.
const (
	// unsetIdle replaces Caddy's default. The nanosecond distinguishes it from a minute that the user has set, for the
	// server or with the directive timeouts.
	unsetIdle = time.Minute + time.Nanosecond
	// endlessIdle replaces a negative value, with which Caddy would install no reader whose limit could be changed.
	endlessIdle = 100 * 365 * 24 * time.Hour
	// lingerTime is how long a response waits for the rest of an unused body, in order to keep the connection.
	lingerTime = 5 * time.Second
)

// idleSetting is the kind of read_body_idle that applies to a request.
type idleSetting uint8

const (
	idleFixed idleSetting = iota // the user has chosen a duration, or there is no body
	idleUnset                    // Caddy's default applies
	idleOff                      // the user has turned the limit off
)

// PrepareBodyIdleTimeout makes the read_body_idle of a handler's server adjustable, without changing its effect on
// other handlers. Caddy provisions handlers before it fills in its default.
func PrepareBodyIdleTimeout(ctx caddy.Context) {
	switch server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); {
	case server == nil:
	case server.ReadIdleTimeout == 0:
		server.ReadIdleTimeout = caddy.Duration(unsetIdle)
	case server.ReadIdleTimeout < 0:
		server.ReadIdleTimeout = caddy.Duration(endlessIdle)
	}
}

// idleReader returns Caddy's reader of the request body, or nil.
func idleReader(r *http.Request) (reader *caddyhttp.IdleTimeoutReader) {
	if r.ContentLength != 0 {
		reader, _ = caddyhttp.IdleTimeoutsFromContext(r.Context())
	}
	return reader
}

// LimitBodyIdleTime makes sure that pauses in the request body have a time limit. The limit outlasts the handler,
// because net/http reads the rest of the body afterwards.
func (s *State) LimitBodyIdleTime(r *http.Request) {
	switch reader := idleReader(r); {
	case reader == nil:
	case reader.Deadline.Timeout == unsetIdle:
		s.idle = idleUnset
	case reader.Deadline.Timeout == endlessIdle:
		s.idle = idleOff
		reader.Override(unsetIdle, 0) // 0: no minimum rate
	}
}

// LiftBodyIdle lets a body that is being proxied pause without limit, until restore is called. bounded says whether the
// service limits the pauses itself. If it does not, an ordinary upload keeps Caddy's default as its only limit. A
// duration that the user has chosen always stays in force.
func LiftBodyIdle(r *http.Request, bounded bool) (restore func()) {
	if reader := idleReader(r); reader != nil {
		limitIsNeedless := bounded || mayStream(r)
		if idle := StateOf(r).idle; idle == idleOff || (idle == idleUnset && limitIsNeedless) {
			return reader.Override(endlessIdle, 0) // 0: no minimum rate
		}
	}
	return func() {}
}

// KeepBodyIdleOff is like [LiftBodyIdle], for a step that may proxy the request itself, such as reverse_proxy. Whether
// it does is unknown, so the limit is lifted only if the user has turned it off.
func (s *State) KeepBodyIdleOff(r *http.Request) (restore func()) {
	if s.idle != idleOff {
		return func() {}
	}
	return LiftBodyIdle(r, false)
}

// mayStream reports whether the body may be one direction of a two-way stream.
func mayStream(r *http.Request) bool { return r.ProtoMajor > 1 && r.ContentLength < 0 }

// limitWaitForUnusedBody limits how long net/http waits for an unused body, which it discards before it sends the
// response.
func (u *Upload) limitWaitForUnusedBody() {
	reader := idleReader(u.request)
	if reader == nil {
		return
	}

	// A long response is sent while handlers still run, and Caddy has set no deadline at that time. The next read
	// replaces this deadline.
	_ = reader.Ctrl.SetReadDeadline(time.Now().Add(lingerTime))

	// Without a response so far, Caddy's error routes may still want to read the body.
	mayBeRead := u.status == 0 && hasErrorRoutes(u.request)
	if !mayBeRead && StateOf(u.request).idle != idleFixed {
		reader.Override(lingerTime, 0) // 0: no minimum rate
	}
}
