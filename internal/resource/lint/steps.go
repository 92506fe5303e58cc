package lint

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var (
	cacheBypassed = define("cache-bypassed",
		"A `cache` step stores nothing, because a step or hook after it may treat clients differently, and a cache "+
			"hit would skip it.",
		"Put `cache` after that step. For a hook, list its module in `use`, before `cache`.")
	stepBeforeAuthentication = define(
		"step-before-authentication",
		"A step that needs the user comes before authentication.",
		"Move it after the step that authenticates.",
	)
	stepBeforeCORS = define("step-before-cors",
		"A step that rejects requests comes before `cors`. Preflight requests have no credentials, so browsers cannot "+
			"call the route.",
		"Put `cors` first.")
	repeatedStep = define("repeated-step",
		"A step never runs. Only one step of its policy runs for each request, and an earlier one matches all "+
			"requests.",
		"Merge the steps, or give the first a `when`.")
)

// pluginRulePrefix begins the rule of a policy that is not built in.
const pluginRulePrefix = "plugin-"

// PluginRule returns the rule for the warnings of a policy from a plugin.
func PluginRule(policy string) Rule { return Rule(pluginRulePrefix + policy) }

// Linter is the handler of a built-in policy, whose warnings have rules of their own. For other handlers,
// policy.Findings falls back to policy.Linter. Context is always policy.LintContext, which this package cannot import.
type Linter[Context any] interface {
	Findings(Context) Findings
}

// Step is a step of a chain, together with what its policy has reported about it.
type Step struct {
	resource.Step
	// Name is what messages call the step, such as "cors of namespace shop".
	Name string
	// Holder is the resource that lists the step, and Field its path there, such as use[0].
	Holder resource.Key
	Field  string

	Condition Condition
	// Advice has the findings about its options. Each message continues the name of the step.
	Advice Findings

	// Traits classify its policy with its options. They ignore the step's field "guard".
	Traits policyinfo.Traits
	// BypassesCache is true if an earlier cache may not skip the step, because of its traits or its condition.
	BypassesCache bool

	repeated bool // an earlier step has the same exclusive policy
}

// IsWrittenAsGuard reports whether a step with the given traits is certainly meant to keep some clients out.
func IsWrittenAsGuard(step resource.Step, traits policyinfo.Traits) bool {
	mayRefuse := traits.Guard == policyinfo.KnownGuard || traits.Guard == policyinfo.PartialGuard
	return step.Guard || mayRefuse
}

// Defects returns the defects in the options and the condition of the step. Each message continues the name of the
// step.
func (s *Step) Defects() Findings {
	defects, _ := s.Advice.SplitDefects()
	return append(defects, s.conditionDefects()...)
}

// orderRules lists orders of two steps that are probably wrong.
var orderRules = []struct {
	rule    Rule
	isWrong func(first, later *Step) bool
	message string // a format that takes the names of both steps
}{
	{
		cacheBypassed,
		func(first, later *Step) bool { return first.Traits.Caches && later.BypassesCache },
		"%s stores nothing, because %s comes after it and may treat clients differently: move it after that step",
	},
	{
		stepBeforeAuthentication,
		func(first, later *Step) bool {
			return first.Traits.NeedsIdentity && !first.Traits.WaitsForLogin && later.Traits.IdentifiesClients
		},
		"%s does not know the user yet, because %s comes after it: move it after that step",
	},
	{
		stepBeforeCORS,
		func(first, later *Step) bool {
			return first.Traits.InRejectingPhase && later.Traits.AnswersPreflights && !later.repeated
		},
		"%s rejects preflight requests before %s can respond to them: move it after that step",
	},
	{
		repeatedStep,
		func(first, later *Step) bool {
			return first.Traits.Exclusive && first.When == "" && first.Name == later.Name
		},
		"%s applies to every request, so the second %s never runs: merge them, or add when to the first",
	},
}

// StepFindings returns the findings about the steps that requests pass, in their order. onRoute is false for the steps
// of a namespace or service, which do not know the routes that they will run on.
func StepFindings(steps []*Step, onRoute bool) (findings Findings) {
	mayBeAuthenticated := false
	for i, step := range steps {
		step.repeated = step.Traits.Exclusive &&
			slices.ContainsFunc(steps[:i], func(s *Step) bool { return s.Policy == step.Policy })
		findings = append(findings, step.attributeFindings(step.Policy, step.Advice)...)
		conditionFindings := stepConditionFindings(step, onRoute, mayBeAuthenticated)
		findings = append(findings, step.attributeFindings("when", conditionFindings)...)

		// A step such as a module is an UnknownGuard, and may authenticate too.
		mayIdentify := step.Traits.IdentifiesClients || step.Traits.Guard == policyinfo.UnknownGuard
		mayBeAuthenticated = mayBeAuthenticated || mayIdentify
	}

	return append(findings, orderFindings(steps)...)
}

// orderFindings applies the orderRules to the steps. For each rule and step, it reports the first later step that is in
// the wrong order with it.
func orderFindings(steps []*Step) (findings Findings) {
	for _, orderRule := range orderRules {
		for i, first := range steps {
			rest := steps[i+1:]
			laterIndex := slices.IndexFunc(rest, func(later *Step) bool { return orderRule.isWrong(first, later) })
			if laterIndex >= 0 {
				finding := orderRule.rule.At(
					first.Holder, first.Field, orderRule.message, first.Name, rest[laterIndex].Name,
				)
				findings = append(findings, finding)
			}
		}
	}
	return findings
}

// attributeFindings turns findings about a member of the step into findings about the resource that lists it.
func (s *Step) attributeFindings(member string, findings Findings) Findings {
	findings = findings.UnderField(s.Field+"."+member, s.Name+" ")
	for i := range findings {
		findings[i].Resource = Resource(s.Holder)
	}
	return findings
}
