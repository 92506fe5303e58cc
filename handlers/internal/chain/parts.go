package chain

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/rollout/rehearsal"
)

// partKey identifies a handler by its policy and options, or a condition by its source alone.
type partKey struct {
	policy, source string
	step           [sha256.Size]byte // the digest of a step, for the result of [Set.checkOpenGuard]
}

// part is a handler or a condition that chains share.
type part struct {
	handler policy.Handler
	traits  policyinfo.Traits
	when    *condition.Condition
	err     error           // the path in a FieldError is relative to the step
	ctx     context.Context // of the configuration, if there is a handler
}

// Try checks that a step can be loaded. field is the step's path in its resource, such as "use[0]", with which
// the paths in errors begin.
func (s *Set) Try(field string, source resource.Step) error {
	c := newCompiled()
	defer s.release(c)

	st, err := s.newStep(c, field, source)
	if err != nil {
		return err
	}

	// The step's flags must suit its policy. guard declares that the step admits only some clients, and public that it
	// may respond to a client that no guard has admitted.
	if source.Guard && !st.traits.AdmitsAsGuard {
		return resource.Invalid(
			field+".guard", "", "cannot be true: with these options, %s admits anonymous clients", source.Policy,
		)
	}
	if source.Public && (servesNoContent(st.traits, source) || st.traits.NeedsAdmission) {
		return resource.Invalid(
			field+".public", "", "has no effect on %s: set it on a step that responds, or on the route", source.Policy,
		)
	}
	return nil
}

// newStep loads the condition and the handler of the step that source declares. A module step has no handler here.
// field is the step's path, for errors. owner keeps a reference to what is loaded until it is released.
func (s *Set) newStep(owner *compiled, field string, source resource.Step) (st step, _ error) {
	if source.When != "" {
		var err error
		if st.when, err = s.loadCondition(owner, field+".when", source.When); err != nil {
			return st, err
		}
	}

	if source.Module != "" {
		st.traits = source.Traits()
		// A module may reject requests, so it also runs if just one item of a list claim, such as one of several roles,
		// satisfies its condition.
		st.when = st.when.MatchingAnyItem()
		return st, nil
	}

	spec, ok := policy.Lookup(source.Policy)
	if !ok {
		return st, resource.Invalid(field, source.Policy, "names an unknown policy%s", unknownPolicyHint(source.Policy))
	}

	shared := s.loadPart(owner, partKey{policy: source.Policy, source: source.OptionsText()}, func() *part {
		return s.newHandler(spec, source.Options)
	})
	st.handler = shared.handler
	st.traits = shared.traits.WithDeclaredGuard(source.Guard) // a step with guard: true counts as a guard
	// Like a module, a policy that may reject requests runs if one item of a list claim satisfies its condition.
	if !st.traits.NeverRejects {
		st.when = st.when.MatchingAnyItem()
	}

	return st, withStepField(field, shared.err)
}

// withStepField prepends a step's path to the field of a [resource.FieldError]. It returns a copy, because steps share
// the error. Other errors, and nil, are returned unchanged.
func withStepField(field string, err error) error {
	invalid, ok := errors.AsType[*resource.FieldError](err)
	if !ok {
		return err
	}
	located := *invalid
	located.Field = field + "." + located.Field
	return &located
}

// loadPart finds or creates a part. c keeps a reference to it until it is released.
func (s *Set) loadPart(c *compiled, key partKey, create func() *part) *part {
	c.parts = append(c.parts, key)
	value, _, _ := s.pool.LoadOrNew(key, func() (caddy.Destructor, error) { return createRecovering(key, create), nil })
	return value.(*part)
}

func (s *Set) loadCondition(c *compiled, field, source string) (*condition.Condition, error) {
	p := s.loadPart(c, partKey{source: source}, func() *part {
		when, err := s.compiler.Compile(source)
		return &part{when: when, err: err}
	})
	if p.err != nil {
		return nil, resource.Invalid(field, "", "is invalid: %s", p.err)
	}
	return p.when, nil
}

// createRecovering calls create, and turns a panic into an error. A plugin that panics on a stored step would otherwise
// stop every node.
func createRecovering(key partKey, create func() *part) (p *part) {
	defer func() {
		if panicValue := recover(); panicValue != nil {
			p = &part{err: resource.Invalid(key.policy, "", "panicked while loading: %v", panicValue)}
		}
	}()
	return create()
}

// newHandler decodes, provisions and validates the handler of a policy. Any error is in the err field of the result.
func (s *Set) newHandler(spec policy.Spec, options json.RawMessage) *part {
	env := s.env()
	env.Handlers = s.Handlers
	handler, declaredTraits, err := spec.Decode(env, options)
	if err != nil {
		return &part{err: err}
	}

	// A rehearsal replays live requests against a change, and must have no side effects. A policy is therefore replaced
	// with a stand-in unless it declares that it is safe to run.
	if s.isForRehearsal && declaredTraits.Rehearsal != policy.Run {
		_, caches := handler.(policy.Cacher)
		handler = standIn{name: spec.Name, mode: declaredTraits.Rehearsal, options: string(options), caches: caches}
	}

	if err = s.provision(handler); err != nil {
		err = policyError(spec.Name, err)
	}
	return &part{handler: handler, traits: policyinfo.TraitsOf(spec.Name, options), err: err, ctx: s.ctx}
}

// provision provisions and then validates a handler, as far as it implements these steps.
func (s *Set) provision(handler policy.Handler) error {
	if provisioner, ok := handler.(caddy.Provisioner); ok {
		if err := provisioner.Provision(s.ctx); err != nil {
			return err
		}
	}
	if validator, ok := handler.(caddy.Validator); ok {
		return validator.Validate()
	}
	return nil
}

// policyError makes err name the option that it is about, or else the policy, relative to the step.
func policyError(name string, err error) error {
	if optionErr, ok := err.(*resource.FieldError); ok { //nolint:errorlint // a wrapped one is not about an option
		return resource.Invalid(name+"."+optionErr.Field, optionErr.Value, "%s", optionErr.Problem)
	}
	return resource.Invalid(name, "", "is invalid: %s", err)
}

// standIn replaces a policy that must not run in a rehearsal.
type standIn struct {
	name    string
	mode    policy.Rehearsal
	options string
	caches  bool // the policy is a cache, whose options are not recorded as an effect
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It skips the policy if that is allowed, and records its options
// so that the rehearsal notices a change. Otherwise it ends the request, whose outcome is then unknown.
func (s standIn) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if s.mode == policy.Skip {
		if run := rehearsal.RunOf(r.Context()); run != nil && !s.caches {
			run.RecordEffect(rehearsal.Effect{Kind: "the policy " + s.name, Value: s.options, Setting: true})
		}
		return next.ServeHTTP(w, r)
	}

	err := fmt.Errorf("the policy %s may have side effects", s.name)
	rehearsal.RunOf(r.Context()).MarkUndecided(err.Error())
	return err
}
