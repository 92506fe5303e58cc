package chain

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// planAdmission describes each step to package admission, which keeps a step from serving content before the guards
// have admitted the request. A step that it must watch is "gated". Chains that begin with their guards need no gate.
func (c *compiled) planAdmission(chain *gateway.Chain) {
	// Going backward shows for each step whether a guard still follows it. guardPending is narrower: this step or a
	// later one is a guard that covers the rest of the chain.
	laterStepIsGuard := false
	guardPending := false
	for i, st := range slices.Backward(c.steps) {
		definition := chain.Steps[st.index]
		isLastGuard := st.traits.Admits && !guardPending

		// Clients need the responses of these policies to get credentials, such as the metadata of jwt.
		servesLogin := st.traits.Identifies && definition.Modules() == nil
		guardPending = guardPending || (st.traits.Admits && router.CoversAllRequests(chain.Steps, st.index))

		c.steps[i].admission = admission.Step{
			Kind:             kindOf(st.traits),
			NeedsAdmission:   st.traits.NeedsAdmission,
			MayReachUpstream: st.traits.MayReachUpstream,
			Public:           definition.Public,
			GuardAhead:       laterStepIsGuard,
			GuardPending:     guardPending,
			Exempt:           definition.Public || isLastGuard || servesLogin,
		}
		laterStepIsGuard = laterStepIsGuard || st.traits.Admits
	}

	// A step that may serve content is gated. An exempt step is gated only if it follows such a step.
	behindGate := false
	for i, st := range c.steps {
		if st.admission.Exempt {
			c.steps[i].admission.Gated = behindGate
		} else if !onlyChecks(st.traits, chain.Steps[st.index]) {
			c.steps[i].admission.Gated = true
			behindGate = true
		}
	}
}

// kindOf classifies a step by how it rejects requests.
func kindOf(traits policyinfo.Traits) admission.Kind {
	switch {
	case traits.Admits, traits.Identifies:
		return admission.Guard
	case traits.NeverRejects:
		return admission.Responder
	case traits.Guard == policy.UnknownGuard:
		return admission.Undeclared
	}
	return admission.Policy
}

// onlyChecks reports whether a step is a policy that has no content to serve, such as cors, ip or rate-limit.
func onlyChecks(traits policyinfo.Traits, definition resource.Step) bool {
	return traits.Preflights || (traits.RunsOnCopy && definition.Modules() == nil)
}
