package hook

import (
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"go.opentelemetry.io/otel/trace"

	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/event/tail"
)

// State is shared by all scripts that run for a request, one at a time, across modules. The zero value is ready to
// use.
type State struct {
	// Identity backs ctx.claims and ctx.consumer.
	Identity identity.Identity

	// FirstHookError is the first error from a hook, or nil. It stays set even if another hook then responds.
	FirstHookError error

	// TableIndex is the index of the routing table that serves the request, or 0 outside a route.
	TableIndex uint64

	// ClientExamined is true once a hook, a step or the site has examined the client without naming a user. The
	// upstream may then know more about the client than Identity says, so a cache stores only public responses.
	ClientExamined bool

	// Admission tracks whether the guards have accepted the request, so that it may be served.
	Admission admission.State

	urlRead       urlParts     // what its scripts have read of its URL
	hostWasRead   bool         // a script of the request may have read its host
	forwardedRead forwardedSet // the X-Forwarded-* headers that its scripts have read
	bodyVersion   uint16       // changes whenever a script replaces its body

	// IsTailed is true if a client of /dgate/tail is watching the request. Only then are steps recorded.
	IsTailed bool
	steps    *stepList

	writtenHeaders *nameList // see WroteHeader

	id     IDSource // see ID; nil without a request
	values map[string]storedValue
	extras *stateExtras
}

// stepList has the steps of a request, the latest first. It is never modified, so copies of a request can share it.
type stepList struct {
	step    tail.Step
	earlier *stepList
}

// Step records a processing step, such as a hook call, with the time elapsed since began. It does nothing
// unless s.IsTailed is true.
func (s *State) Step(began time.Time, kind, name string) {
	if s != nil && s.IsTailed {
		step := tail.Step{Name: kind + " " + name, Took: time.Since(began)}
		s.steps = &stepList{step: step, earlier: s.steps}
	}
}

// Steps returns what [State.Step] has recorded, in order.
func (s *State) Steps() []tail.Step {
	var steps []tail.Step
	for l := s.steps; l != nil; l = l.earlier {
		steps = append(steps, l.step)
	}
	slices.Reverse(steps)
	return steps
}

// stateExtras holds the parts of a State that few requests need, to keep State small.
type stateExtras struct {
	// These hold the custom properties that scripts have set on response.locals, ctx, request and response.
	locals, ctx, request, response savedProps

	decisions  Decisions
	finalCheck func(*http.Request) error // see State.SetFinalCheck
	hostSet    bool                      // a script of the request has set its host
	background func() (failed bool)      // see State.BackgroundWaiter
	lookups    []string                  // see frame.NoteLookup
	hookSpan   trace.Span                // see Scope.SetNextHookSpan
	message    *MessageCall              // set while a message hook runs

	ranErrorHandler  bool         // see State.NoteErrorHandler
	mayRepeat        bool         // see State.NoteMayRepeat
	billedCallFailed *atomic.Bool // see State.HasBilledCall; nil without such a call
	tracksSetHeaders bool
	setHeaders       []headerField // see State.NoteSetHeader
	readHeaders      *nameList     // the headers that its scripts have read
}

// SetFinalCheck sets a check of the request that is about to be proxied, after all steps and hooks have changed it.
func (s *State) SetFinalCheck(check func(*http.Request) error) { s.ensureExtras().finalCheck = check }

// RunFinalCheck returns the error of the check that [State.SetFinalCheck] has set, if any.
func (s *State) RunFinalCheck(r *http.Request) error {
	if s.extras == nil || s.extras.finalCheck == nil {
		return nil
	}
	return s.extras.finalCheck(r)
}

// NoteErrorHandler records that an errorHandler is about to run.
func (s *State) NoteErrorHandler() { s.ensureExtras().ranErrorHandler = true }

// RanErrorHandler reports whether [State.NoteErrorHandler] has been called.
func (s *State) RanErrorHandler() bool { return s.extras != nil && s.extras.ranErrorHandler }

// NoteMayRepeat records that a [Repeater] may send the request through the later steps again.
func (s *State) NoteMayRepeat() { s.ensureExtras().mayRepeat = true }

// MayRepeat reports whether [State.NoteMayRepeat] has been called.
func (s *State) MayRepeat() bool { return s.extras != nil && s.extras.mayRepeat }

// HasBilledCall reports whether a call of a hook has reached the route's service, or has got the status 503.
func (s *State) HasBilledCall() bool {
	return s.extras != nil && s.extras.billedCallFailed != nil && !s.extras.billedCallFailed.Load()
}

func (s *State) hostSet() bool { return s.extras != nil && s.extras.hostSet }

// BackgroundWaiter returns a function that waits for the ctx.waitUntil work of all hooks, until one of them has failed.
// It returns nil if there is no such work. The function may be called after the request has ended.
func (s *State) BackgroundWaiter() (wait func() (failed bool)) {
	if s.extras == nil {
		return nil
	}
	return s.extras.background
}

// AddBackgroundWaiter adds the work of one hook to [State.BackgroundWaiter].
func (s *State) AddBackgroundWaiter(wait func() (failed bool)) {
	earlier := s.BackgroundWaiter()
	s.ensureExtras().background = func() bool { return wait() || (earlier != nil && earlier()) }
}

// ensureExtras returns s.extras, and allocates it on first use.
func (s *State) ensureExtras() *stateExtras {
	if s.extras == nil {
		s.extras = new(stateExtras)
	}
	return s.extras
}

// Clone returns a copy of s, for use by a duplicate of the request that is served concurrently with the original.
func (s *State) Clone() State {
	out := *s
	out.values = maps.Clone(s.values)
	if s.extras != nil {
		extras := *s.extras
		extras.lookups = slices.Clone(extras.lookups)
		extras.setHeaders = slices.Clone(extras.setHeaders)
		out.extras = &extras
	}
	return out
}

func (s *Scope) ensureExtras() *stateExtras { return s.info.State.ensureExtras() }
