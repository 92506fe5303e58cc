package chain

import (
	"errors"
	"fmt"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// openGuardError is the compileErr of a chain that is closed, because a stored step has a [lint.OpenGuard]. That is the
// same on every node, so it is no [Set.Problem], which would take the node out of service.
type openGuardError struct {
	step int   // the index in the source chain
	err  error // says what is wrong with the step, and how to correct it
}

func (e *openGuardError) Error() string { return e.err.Error() }

// checkOpenGuard returns an [openGuardError] if the step at an index of a chain would admit those whom it is to keep
// out. owner keeps a reference to the result, which chains share.
func (s *Set) checkOpenGuard(owner *compiled, index int, source resource.Step, st *step) error {
	if !lint.IsWrittenAsGuard(source, st.traits) {
		return nil
	}

	digest := source.Digest()
	shared := s.loadPart(owner, partKey{policy: source.Policy, step: digest}, func() *part {
		if defect, found := Describe(source, policy.LintContext{}).Defects().FindOpenGuard(); found {
			return &part{err: errors.New(defect.Message)}
		}
		return new(part)
	})
	if shared.err == nil {
		return nil
	}
	return &openGuardError{step: index, err: shared.err}
}

// openGuard returns why the chain is closed, or nil.
func (c *compiled) openGuard() *openGuardError {
	if c.compileErr == nil {
		return nil
	}
	open, _ := errors.AsType[*openGuardError](c.compileErr)
	return open
}

// errorOn returns why the chain must not run on a route, or nil.
func (c *compiled) errorOn(route *gateway.Route) error {
	if c.compileErr != nil {
		return c.compileErr
	}
	return route.SkippedLoginError()
}

// describeOpenGuard names the step that closes a chain, and its correction. Routes share compiled chains, so the
// resource that lists the step comes from chain.
func describeOpenGuard(chain *gateway.Chain, open *openGuardError) string {
	owner := chain.StepOwners[open.step]
	return fmt.Sprintf("%s: %s %s", owner, stepName(chain.Steps[open.step]), open.err)
}

func stepName(step resource.Step) string {
	if step.Module != "" {
		return "module " + step.Module
	}
	return step.Policy
}

// OpenGuards describes the steps that keep routes closed, each with its correction. The caller must not modify the
// result.
func (s *Set) OpenGuards() []string {
	s.mu.RLock()
	defer s.mu.RUnlock()
	return s.openGuards
}
