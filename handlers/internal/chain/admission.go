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

// planAdmission sets the admission field of each step. A request is admitted once the guards, the steps that accept
// only some clients, have let it pass. Package admission uses the field to keep a step from serving content before
// then. A step that has to be watched for that is "gated". If a chain begins with its guards, none of its steps is
// gated.
func (c *compiled) planAdmission(chain *gateway.Chain) {
	// The loop goes backward, to learn what follows each step. guardPending means that every request has met a guard,
	// whatever the conditions of the steps, once it is past this step or a later one.
	laterStepIsGuard := false
	guardPending := false
	for i, st := range slices.Backward(c.steps) {
		definition := chain.Steps[st.index]
		isLastGuard := st.traits.AdmitsAsGuard && !guardPending

		// A policy that identifies clients may send responses that clients need to get credentials, such as the
		// metadata of jwt. That is not assumed of a step that runs a module.
		servesLogin := st.traits.IdentifiesClients && definition.Modules() == nil
		guardPending = guardPending || (st.traits.AdmitsAsGuard && router.CoversAllRequests(chain.Steps, st.index))

		// Without a later guard, only denyByDefault can withhold constant text, and then the route is not public.
		isPublic := definition.Public || (st.traits.ServesOnlyConstantText && laterStepIsGuard)

		c.steps[i].admission = admission.Step{
			Kind:             kindOf(st.traits),
			NeedsAdmission:   st.traits.NeedsAdmission,
			MayReachUpstream: st.traits.MayReachUpstream,
			Public:           isPublic,
			LaterStepIsGuard: laterStepIsGuard,
			GuardPending:     guardPending,
			MayAlwaysRespond: isPublic || isLastGuard || servesLogin,
		}
		laterStepIsGuard = laterStepIsGuard || st.traits.AdmitsAsGuard
	}
	c.gateSteps(chain)
}

// gateSteps marks the steps that may serve content as gated. A step with MayAlwaysRespond is gated only if it follows a
// gated step.
func (c *compiled) gateSteps(chain *gateway.Chain) {
	behindGate := false
	for i, st := range c.steps {
		if st.admission.MayAlwaysRespond {
			c.steps[i].admission.Gated = behindGate
		} else if !st.traits.NeverServesContent && !servesNoContent(st.traits, chain.Steps[st.index]) {
			c.steps[i].admission.Gated = true
			behindGate = true
		}
	}
}

// kindOf classifies a step by how it rejects requests.
func kindOf(traits policyinfo.Traits) admission.Kind {
	switch {
	case traits.AdmitsAsGuard, traits.IdentifiesClients:
		return admission.Guard
	case traits.NeverRejects:
		return admission.Responder
	case traits.Guard == policy.UnknownGuard:
		return admission.Undeclared
	}
	return admission.Policy
}

// servesNoContent reports whether a step is a policy that has no content to serve, such as cors, ip or rate-limit.
func servesNoContent(traits policyinfo.Traits, definition resource.Step) bool {
	return traits.AnswersPreflights || (traits.CanRunOnCopy && definition.Modules() == nil)
}
