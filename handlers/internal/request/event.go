package request

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
	"github.com/dgate-io/caddy-dgate/internal/js"
)

// KeyOwnerField is the log field for the consumer whose key was rejected, for example because it has expired.
const KeyOwnerField = "key_owner"

// CompleteEvent completes the event of a finished request, with the method and path that the client sent. It returns
// the query that the client sent.
func (s *State) CompleteEvent(e *tail.Event, r *http.Request, err error) (query string) {
	e.Method = r.Method
	e.Path = r.URL.Path
	query = r.URL.RawQuery
	if original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request); ok {
		e.Method = original.Method
		e.Path = original.URL.Path
		query = original.URL.RawQuery
	}

	e.ID = s.Script.ID()
	e.Route = s.Route
	e.Module = s.Module
	e.Service = s.CalledService()
	e.Upstream = s.Upstream()
	e.Steps = s.Script.Steps()
	e.Policy = s.CurrentPolicy
	e.Reason = s.failureReason(err)
	e.Client = ClientIP(r)
	e.Usage = s.PeekExtra().usage()
	e.WebSocket = s.PeekExtra().webSocket()
	e.Outcome = s.FinalOutcome.String()

	if s.LastFault != nil {
		e.FailedUpstream = s.LastFault.URL
	}
	if s.InCanary {
		e.Canary = *s.CanaryID
	}

	if identity := s.Script.Identity; identity.Consumer != nil {
		e.Consumer = identity.Consumer.Name
	} else {
		e.Consumer = s.Field(KeyOwnerField) // set if the consumer's key was rejected
		e.User = identity.Subject
	}
	return query
}

// failureReason returns why the request or one of its upstreams has failed, or "".
func (s *State) failureReason(err error) string {
	switch {
	case s.Reason != "":
		return s.Reason
	case err != nil:
		return PlainMessage(err)
	case s.FinalOutcome == tail.ScriptFailure && s.Script.FirstHookError != nil:
		// errorHandler has responded, or the response broke off.
		return s.Script.FirstHookError.Error()
	case s.LastFault == nil:
		return ""
	case s.LastFault.Err != nil:
		// There is no query or header whose values to hide.
		return traffic.Redact(PlainMessage(s.LastFault.Err), "", nil)
	}
	return "the upstream responded with " + strconv.Itoa(s.LastFault.Status)
}

// RedactedReason returns the reason of an event without credentials, query values or parts of bodies.
func (s *State) RedactedReason(reason string, err error, m *gateway.Match, query string, header http.Header) string {
	if s.failedForMemory(err) { // the reason is a constant
		return reason
	}
	if scriptErr, ok := errors.AsType[*js.Error](cmp.Or(err, s.Script.FirstHookError)); ok {
		return m.ScriptReason(scriptErr)
	}
	return traffic.Redact(reason, query, header)
}
