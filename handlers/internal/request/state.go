// Package request holds the per-request state that handlers and policies share, and helpers for requests,
// responses and errors.
//
// What is recorded:
//   - state.go: the [State], with its placeholders and access log fields. extra.go: tokens and cost in that log
//   - chain.go: the running step. waiting.go: the limits that wait for a login. reporter.go: the events of policies
//   - id.go: the request's ID, and the header for it in error responses
//   - afterguards.go: the step that waits for the last guard
//   - outcome.go: who is to blame for a finished request. event.go: its description for tail, without secrets
//   - websocket.go: what logs and canaries learn of a WebSocket's messages
//   - budgets.go: reserving and charging token and cost budgets. account.go: the account that is charged
//
// Who the client is:
//   - identity.go: the verified user and {http.auth.user.*}. claims.go: the user's claims
//   - login.go: noticing that a handler has identified a user. passidentity.go: passing the user on for identity
//     headers
//   - address.go: the client's address, also for access decisions; forwarded.go: the headers that pass it on
//   - claimedaddress.go: whether X-Real-IP and Forwarded are true. siteheaders.go: what DGate's directives have set
//   - credentials.go: keeping the client's credentials from LLM providers. withheld.go: its logins from other routes
//   - canarytoken.go: the token with which a client asks for a canary. cookies.go: reading and removing cookies
//   - watches.go: ending a request with a credential that another route's guard has checked
//
// Requests:
//   - normalize.go: the canonical host, path escapes, Upgrade, and the headers that Connection names
//   - brackets.go: field names such as a[b]. varies.go: whether a placeholder differs between requests
//   - detached.go: copies for background work. inherit.go: what they keep from earlier handlers
//   - upload.go: responses that begin before the body is read. bodyidle.go: pauses in a body (read_body_idle)
//   - body.go: copies of bodies. memory.go: their share of the node's memory
//
// Responses:
//   - writer.go: the final header and status. globalheaders.go: global_headers
//   - headers.go: hop-by-hop headers, and which responses are streams. location.go: the targets of redirects
//   - errors.go: the status and log level of an error. problem.go: what the client reads, as JSON or gRPC
package request

import (
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// State records what happened to a request, for placeholders, the access log and tail.
type State struct {
	gateway.Trace
	CurrentPolicy string              // the policy that is running or has responded, or ""
	StepID        string              // the ID of that policy's step
	Reason        string              // why that policy rejected the request, or ""
	Stats         *gateway.RouteStats // nil without a route

	ProxyPlaceholders Placeholders // {http.reverse_proxy.*} on the fast path, or nil

	CanaryID *string // the ID of the running canary, or nil
	InCanary bool    // whether the canary serves this request

	hasEntered       bool // see Enter
	ForwardsPassword bool // whether the Basic login in the request is meant for the upstream; see [WithholdPasswords]

	FinalOutcome   tail.Outcome // of the whole request, once it has ended
	WasRateLimited bool         // whether the last rate limit has rejected the request
	idle           idleSetting  // see LimitBodyIdleTime
	StepIndex      uint16       // the position in the chain of the step StepID
	Chain          *Chain       // the one that is running, or nil
	CountedLimits  *Counted     // the rate limits that the request has passed

	RouteRevision uint64       // of the route; see [gateway.Match.Revision]
	TableOutdated *atomic.Bool // whether the routing table is outdated; nil before a gateway has seen the request

	// verifiedHash covers the handler that authenticated the request last, and the identity before that. It is 0 if
	// no handler has.
	verifiedHash uint64
	optional     *optionalState
}

// removedCredential is the value of a credential, and the places where a step looked for it.
type removedCredential struct{ locations, value string }

// PasswordLogin is the credentials of basic authentication.
type PasswordLogin struct{ User, Password string }

// Placeholders computes placeholders on demand.
type Placeholders interface {
	Placeholder(key string) (value any, ok bool)
}

// field is a member of the access log's dgate object.
type field struct{ name, value string }

// optionalState is the part of [State] that not every request needs. It is behind a pointer, which keeps State within
// an allocation of 384 bytes.
type optionalState struct {
	logFields    []field
	inlineFields [2]field // backs logFields while it is short
	extra        *Extra   // not cloned: it belongs to the client's request

	removedCredentials []removedCredential
	removedLogin       *PasswordLogin
	withheld           *withheldLogins // never modified, so that copies of the request can share it
	verifiedHeaders    []string        // see NoteVerifiedHeader
	liveConsumer       *LiveConsumer
	waitingLimits      []*WaitingLimit
	hasHookDeadline    *atomic.Bool // see HookDeadlineFlag
	deferredWatches    *Watches     // see DeferWatchesTo
	sessionTokens      []string
	canariesOfTokens   []string // IDs; see TakeCanaryToken
	timeSaved          time.Duration
	isRefresh          bool
	wasBodyRefused     bool // whether ReadBody has found no memory
	wasNotAdmitted     bool
}

// MarkAsRefresh notes that the request is a cache's background refresh, for which no client waits.
func (s *State) MarkAsRefresh() { s.ensureOptional().isRefresh = true }

// IsRefresh reports whether [State.MarkAsRefresh] has been called.
func (s *State) IsRefresh() bool { return s.optional != nil && s.optional.isRefresh }

// SetTimeSaved notes how long a cache once took to fetch the response that it now serves.
func (s *State) SetTimeSaved(saved time.Duration) { s.ensureOptional().timeSaved = saved }

// TimeSaved returns the value of [State.SetTimeSaved], or 0.
func (s *State) TimeSaved() time.Duration {
	if s.optional == nil {
		return 0
	}
	return s.optional.timeSaved
}

func (f *optionalState) clone() *optionalState {
	if f == nil {
		return nil
	}
	out := &optionalState{
		removedCredentials: f.removedCredentials,
		withheld:           f.withheld,
		verifiedHeaders:    slices.Clip(f.verifiedHeaders),
		sessionTokens:      f.sessionTokens,
		canariesOfTokens:   slices.Clip(f.canariesOfTokens),
		isRefresh:          f.isRefresh,
		wasBodyRefused:     f.wasBodyRefused,
	}
	out.logFields = append(out.inlineFields[:0], f.logFields...)
	return out
}

func (f *optionalState) fields() []field {
	if f == nil {
		return nil
	}
	return f.logFields
}

// stateKey is the request variable that holds the state. Package redact reads it too, and cannot import this one.
const stateKey = redact.StateVar

var _ redact.State = (*State)(nil)

// IsModuleHeader implements [redact.State].
func (s *State) IsModuleHeader(name string) bool { return s.Script.WroteHeader(name) }

// StateOf returns the state of a request. The first call creates the state, and registers it with Caddy's variables and
// placeholders. The state is added to the log fields only if the server has an access log, because a field is
// expensive. That call is the request's entry into DGate, so it also corrects the client's address, and the names
// in its certificate.
func StateOf(r *http.Request) *State {
	ctx := r.Context()
	vars, _ := ctx.Value(caddyhttp.VarsCtxKey).(map[string]any)
	if s, ok := vars[stateKey].(*State); ok {
		return s
	}

	s := new(State)
	if vars != nil {
		vars[stateKey] = s
		correctClientIP(r, vars)
	}

	if repl, ok := ctx.Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		repl.Map(s.placeholder)
		s.Script.SetIDSource(caddyUUID{repl})
		correctCertificateNames(r, repl)
	}

	if server, _ := ctx.Value(caddyhttp.ServerCtxKey).(*caddyhttp.Server); server == nil || server.Logs == nil {
		return s
	}
	if extra, ok := ctx.Value(caddyhttp.ExtraLogFieldsCtxKey).(*caddyhttp.ExtraLogFields); ok {
		extra.Add(zap.Object("dgate", s))
	}
	return s
}

func (s *State) ensureOptional() *optionalState {
	if s.optional == nil {
		s.optional = new(optionalState)
		s.optional.logFields = s.optional.inlineFields[:0]
	}
	return s.optional
}

// SetField sets a field of the access log's dgate object, which is also the placeholder {http.dgate.<name>}.
func (s *State) SetField(name, value string) {
	for i, f := range s.ensureOptional().logFields {
		if f.name == name {
			s.optional.logFields[i].value = value
			return
		}
	}
	s.optional.logFields = append(s.optional.logFields, field{name, value})
}

// Field returns the value of a field, or "".
func (s *State) Field(name string) string {
	for f := range s.allFields {
		if f.name == name {
			return f.value
		}
	}
	return ""
}

// allFields yields the standard fields and those of [State.SetField], if they are not empty.
func (s *State) allFields(yield func(field) bool) {
	standard := []field{
		{"namespace", s.Namespace},
		{"route", s.Route},
		{"service", s.Service},
		{"module", s.Module},
		{"upstream", s.Upstream()},
		{"policy", s.CurrentPolicy},
	}
	for _, list := range [...][]field{standard, s.optional.fields()} {
		for _, f := range list {
			if f.value != "" && !yield(f) {
				return
			}
		}
	}
}

// placeholder returns the value of a placeholder that is computed from the state.
func (s *State) placeholder(key string) (any, bool) {
	if name, ok := strings.CutPrefix(key, "http.dgate."); ok {
		return s.Field(name), true
	}
	if name, ok := strings.CutPrefix(key, "http.auth.user."); ok && s.Script.Identity.Claims != nil {
		if name == "id" {
			return s.Script.Identity.Subject, true
		}
		return s.Script.Identity.Claims.Text(name), true
	}
	if name, ok := policyinfo.ParamName(key); ok && s.Chain != nil {
		return ParamValue(s.Chain.Params.Param(s.Chain.Match.Routing, name)), true
	}
	if s.ProxyPlaceholders != nil {
		return s.ProxyPlaceholders.Placeholder(key)
	}
	return nil, false
}

// MarshalLogObject implements [zapcore.ObjectMarshaler].
func (s *State) MarshalLogObject(enc zapcore.ObjectEncoder) error {
	for f := range s.allFields {
		enc.AddString(f.name, f.value)
	}
	s.PeekExtra().logUsage(enc)
	s.PeekExtra().logWebSocket(enc)
	if s.Reason != "" { // not a placeholder: it can say more than a client may know
		enc.AddString("reason", s.Reason)
	}
	if s.FinalOutcome > tail.Success {
		enc.AddString("outcome", s.FinalOutcome.String())
	}
	return nil
}
