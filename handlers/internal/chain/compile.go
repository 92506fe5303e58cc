package chain

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/dgate-io/caddy-dgate/handlers/internal/condition"
	"github.com/dgate-io/caddy-dgate/handlers/internal/redact"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/auth/admission"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// compiled is a chain that is ready to run, unless it has an error. Routes with equal steps share it.
type compiled struct {
	steps       []step
	uncacheable bool // whether its responses may depend on more than the method and the URL
	compileErr  error

	errorWriters []step              // those with a [policy.ErrorWriter]
	lateHandler  request.LateHandler // that of the first step which has one, or nil

	// identityHeaders are set by steps from verified credentials. dualUseHeaders are too, but also carry the
	// credentials themselves, so they can be removed only after the last step.
	identityHeaders, dualUseHeaders []string
	credentials                     request.Credentials
	reportsUsage                    bool
	fallbackCounter                 *fallbackCounter // nil unless a request can pass a budget and skip all llm steps

	// These are the positions after the last steps that need the cookie of a login, and a Basic login; 0 without any.
	cookiesNeededUntil, passwordsNeededUntil int

	params        router.ParamReader
	readsCaptures bool // whether a step has a placeholder such as {re.1}

	when *condition.Condition // the condition of a route; the chain then has no steps

	parts         []partKey    // the cached handlers and conditions that it uses
	refs          atomic.Int64 // counts the Set and the requests in flight
	lastKeepRound int          // the most recent call of [Set.Keep] that listed the chain
}

// step is one compiled policy or module of a chain.
type step struct {
	index        int                  // in the source chain
	nextPosition int                  // the step that follows if this one runs
	when         *condition.Condition // nil for all requests
	handler      policy.Handler       // nil for a module, whose script belongs to the route
	traits       policyinfo.Traits
	admission    admission.Step // keeps it from serving content before the access checks have passed

	runsAhead bool // it runs before steps that are listed earlier, because they wait for a login
	isRecheck bool // it is the copy of such a step; see recheck.go
	recheckAt int  // the position of that copy, or 0

	isLogin          bool              // it may identify the user
	precedesLogin    bool              // it or a later step may do that
	precedesKey      bool              // it or a later step may verify an API key
	precedesKeyGuard bool              // one of those is a guard for all requests, so that no step serves them before it
	userLimit        request.UserLimit // the handler, if it is a limit that waits for a login; see waiting.go

	precedesGuard bool                // it or a later step checks the client
	late          request.LateHandler // the handler, if it waits for the last guard; see afterguards.go

	examinesClient bool // it may examine the client, and a cache follows
	splitsCache    bool // it edits only some requests, and a cache follows

	setHeaders []string // those of a [policyinfo.HeaderSetter], if the chain has llm
}

func newCompiled() *compiled {
	c := new(compiled)
	c.refs.Store(1)
	return c
}

// compile builds the steps of a chain, or the condition of a route. It stores any error in the result's compileErr.
func (s *Set) compile(chain *gateway.Chain) *compiled {
	c := newCompiled()
	// A chain with When has no steps, only the condition of a route. The literals "when" here and "use" below are the
	// field names for error messages.
	if chain.When != "" {
		c.when, c.compileErr = s.loadCondition(c, "when", chain.When)
		c.uncacheable = !dependsOnlyOnURL(c.when.Reads())
		return c
	}

	steps := make([]step, len(chain.Steps))
	for i, source := range chain.Steps {
		var err error
		steps[i], err = s.newStep(c, "use", source)
		if err == nil {
			err = s.checkOpenGuard(c, i, source, &steps[i])
		}
		if err != nil {
			c.compileErr = fmt.Errorf("%s: %w", chain.IDs[i], err)
			return c
		}
		steps[i].index = i
	}

	c.noteCaptureReads(chain, steps)
	c.steps = groupExclusiveSteps(chain, addRechecks(chain, steps))
	c.linkRechecks()
	c.bypassUnsafeCaches(chain)
	c.collectHeaders()
	c.findLastLoginSteps(chain)
	c.findWaitingLimits(chain)
	c.findLateSteps()
	c.planAdmission(chain)
	c.markStepsBeforeCaches(chain)

	c.collectErrorWriters()
	c.reportsUsage = slices.ContainsFunc(steps, func(st step) bool { return st.traits.ReportsUsage })
	if c.reportsUsage {
		c.recordHeadersSetBySteps()
	}

	// A step needs token counts, but none reports them. Validation rejects that, so it can result only from concurrent
	// changes.
	if i := slices.IndexFunc(steps, func(st step) bool { return st.traits.NeedsUsage }); i >= 0 && !c.reportsUsage {
		c.compileErr = fmt.Errorf("%s: no step counts tokens: add llm", chain.IDs[i])
		return c
	}
	c.fallbackCounter, c.compileErr = s.newFallbackCounter(c, chain)
	return c
}

func (c *compiled) collectErrorWriters() {
	for _, st := range c.steps {
		if _, ok := st.handler.(policy.ErrorWriter); ok {
			c.errorWriters = append(c.errorWriters, st)
		}
	}
}

// noteCaptureReads sets c.readsCaptures if a step reads captures: the placeholders {re.*}, which regular expressions in
// conditions set. If the captures may vary for one URL, so may the response of a step that reads them, which makes c
// uncacheable. Limits, such as rate limits, are exempt.
func (c *compiled) noteCaptureReads(chain *gateway.Chain, steps []step) {
	for _, st := range steps {
		if st.when.Reads().IsKnownToRead(policyinfo.Captures) ||
			st.traits.PlaceholderReads.IsKnownToRead(policyinfo.Captures) {
			c.readsCaptures = true
			mayVary := !st.traits.IsLimit && !capturesDependOnlyOnURL(chain, steps)
			c.uncacheable = c.uncacheable || mayVary
		}
	}
}

// bypassUnsafeCaches disables each cache that precedes a step that may respond differently to requests for the same
// URL, and sets c.uncacheable if there is such a step. If c is already uncacheable, it disables all caches.
func (c *compiled) bypassUnsafeCaches(chain *gateway.Chain) {
	// The loop runs backward, so that c.uncacheable covers the steps after st.
	for i, st := range slices.Backward(c.steps) {
		if cacher, ok := st.handler.(policy.Cacher); ok && c.uncacheable {
			c.steps[i].handler = cacher.Bypassed()
		}
		c.uncacheable = c.uncacheable || !mayFollowCache(&st.traits, chain.Steps[st.index].When)
	}
}

// groupExclusiveSteps returns the steps in the order in which they run. Of the steps of an exclusive policy, only the
// first whose condition holds may run. They form a group at the position of the first, and the step that runs skips the
// rest of its group.
func groupExclusiveSteps(chain *gateway.Chain, steps []step) []step {
	arranged := make([]step, 0, len(steps))
	for _, st := range steps {
		group := []step{st}
		if st.traits.Exclusive {
			samePolicy := func(other step) bool {
				return other.traits.Exclusive && chain.Steps[other.index].Policy == chain.Steps[st.index].Policy
			}
			if slices.ContainsFunc(arranged, samePolicy) {
				continue // the step is in the group of an earlier one
			}

			// The leading steps come from the namespace. They go last, so that the route's own steps override them. The
			// others take their listed order, so that the route's override the service's even if they wait for it.
			group = slices.SortedFunc(slices.Values(steps[chain.NumNamespaceSteps:]), func(a, b step) int {
				return chain.Order.ListedAt(a.index) - chain.Order.ListedAt(b.index)
			})
			group = append(group, steps[:chain.NumNamespaceSteps]...)
			group = slices.DeleteFunc(group, func(other step) bool { return !samePolicy(other) })
		}

		for i := range group {
			group[i].nextPosition = len(arranged) + len(group)
		}
		arranged = append(arranged, group...)
	}
	return arranged
}

// collectHeaders gathers the credential and identity headers of all steps, and has the credentials redacted in logs.
func (c *compiled) collectHeaders() {
	for _, st := range c.steps {
		redact.AddCredentialNames(st.traits.CredentialHeaders, st.traits.CredentialParams)
		for _, name := range st.traits.CredentialHeaders {
			c.credentials.Headers = append(c.credentials.Headers, http.CanonicalHeaderKey(name))
		}
		c.credentials.Params = append(c.credentials.Params, st.traits.CredentialParams...)
	}

	for _, st := range c.steps {
		for _, name := range st.traits.IdentityHeaders {
			isCredential := slices.ContainsFunc(c.credentials.Headers, func(other string) bool {
				return strings.EqualFold(name, other)
			})
			name = http.CanonicalHeaderKey(name)
			if isCredential {
				c.dualUseHeaders = append(c.dualUseHeaders, name)
			} else {
				c.identityHeaders = append(c.identityHeaders, name)
			}
		}
	}
}
