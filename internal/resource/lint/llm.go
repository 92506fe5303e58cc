package lint

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var unchargedBudget = define("uncharged-budget",
	"Every `llm` step of a route has a condition, but a token limit also applies to requests that match none of "+
		"them. Their tokens are neither limited nor billed.",
	"Add an `llm` step without `when` after the others, or give the limit the same `when`.")

// UnpricedCalls is the rule for code that can call a model past a cost budget.
var UnpricedCalls = define("unpriced-calls",
	"A Worker or `requestHandler` runs after `llm` under a cost budget. The gateway does not see the module's own "+
		"requests. It charges for the `usage` in the module's response, at the price of the model that the client "+
		"requested. A call to another model, or a second call, is charged wrongly, or not at all.",
	"Change the request in a `requestModifier`, which is charged correctly. Ignore this warning if the module only "+
		"forwards the client's request, once.")

// LLMModels returns the warnings about the names in the option models of the policy llm.
func LLMModels(names []string) (f Findings) {
	for _, name := range names {
		f.addIf(strings.ContainsAny(name, "*,"), literalValue, "models",
			"compares the model with %q literally: list each name, or remove models to allow any", name)
	}
	return f
}

// LLMRoute returns the findings about a route whose own or inherited steps may include llm. steps has both kinds.
func LLMRoute(route *resource.Route, steps []resource.Step) Findings {
	var f Findings
	f.addIf(skipsBudget(steps), unchargedBudget, "use",
		"a request that skips llm passes the limit of tokens without being charged: "+
			"add an llm step without when, or give the limit the same when")
	return f.AttributedTo(route.Key())
}

// skipsBudget reports whether a request may pass a step that limits tokens, without passing any step that counts them.
func skipsBudget(steps []resource.Step) bool {
	var budgetConditions, counterConditions []string
	for _, step := range steps {
		switch traits := policyinfo.TraitsOf(step.Policy, step.Options); {
		case traits.NeedsUsage:
			budgetConditions = append(budgetConditions, step.When)
		case traits.ReportsUsage && step.When == "":
			return false
		case traits.ReportsUsage:
			counterConditions = append(counterConditions, step.When)
		}
	}

	// A route without any step that counts tokens is rejected as invalid, so it needs no warning.
	isUncounted := func(condition string) bool { return !slices.Contains(counterConditions, condition) }
	return counterConditions != nil && slices.ContainsFunc(budgetConditions, isUncounted)
}
