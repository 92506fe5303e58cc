package chain

import (
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// Describe returns what the lint rules need to know about a step, without provisioning it.
func Describe(source resource.Step, lintCtx policy.LintContext) *lint.Step {
	reads := when.Reads(source.When)
	st := &lint.Step{Step: source, Condition: lint.Condition{Reads: reads, Unset: options.UnsetPlaceholders(reads)}}
	st.Condition.NeverHoldsAdvice, _ = when.NeverHolds(source.When)

	if spec, ok := policy.Lookup(source.Policy); ok {
		handler, _, _ := spec.Decode(new(policy.Env), source.Options) // [Set.Try] reports the error
		notes, _ := options.Decode(source.Policy, source.Options, spec.New(new(policy.Env)))
		st.Advice = append(policy.Findings(handler, lintCtx), notes.Warnings...)
		st.Traits = policyinfo.TraitsOf(source.Policy, source.Options)
	}
	st.BypassesCache = !mayFollowCache(&st.Traits, source.When)

	if hint := options.UnexpandedEnvHint(string(source.Options)); hint != "" {
		st.Advice.Add(lint.UnexpandedVariable, "", "uses the name of a variable, not its value: %s", hint)
	}
	return st
}
