package hook

import (
	"maps"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/gateway/tail"
)

// State is what a request has for all scripts that run for it, one after the other, whatever their module.
// The zero value is ready to use.
type State struct {
	// Claims are what ctx.claims shows: those of the token that was checked last, or nil.
	Claims map[string]any
	// Consumer is what ctx.consumer shows, in JSON, or nil.
	Consumer []byte

	// Failure is the first error of a hook, or nil, also if another hook has answered then.
	Failure error

	// Watched says that somebody watches the request, and wants to know its Steps.
	Watched bool
	Steps   []tail.Step

	id     string // of the request, once a script has asked for it
	values map[string]kept
	kept   *bags
}

// SetID sets what scripts get as the id of the request, instead of a random one.
func (s *State) SetID(id string) { s.id = id }

// Step notes how long something took, if anybody watches.
func (s *State) Step(began time.Time, kind, name string) {
	if s != nil && s.Watched {
		s.Steps = append(s.Steps, tail.Step{Name: kind + " " + name, Took: time.Since(began)})
	}
}

// bags are what scripts have left on the views, as JSON between hooks.
type bags struct{ locals, ctx, request, response []byte }

// bags returns what is kept. It is made for the few requests that need it.
func (s *State) bags() *bags {
	if s.kept == nil {
		s.kept = new(bags)
	}
	return s.kept
}

// Clone is the state for a copy of the request that is served beside it.
func (s *State) Clone() State {
	out := *s
	out.values = maps.Clone(s.values)
	if s.kept != nil {
		kept := *s.kept
		out.kept = &kept
	}
	return out
}

// bags are those of the request.
func (s *Scope) bags() *bags { return s.info.State.bags() }
