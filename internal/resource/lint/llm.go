package lint

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var (
	unchargedBudget = define("uncharged-budget",
		"Every `llm` step of a route has a condition, but a token limit also applies to requests that match none of "+
			"them. Their tokens are neither limited nor billed.",
		"Add an `llm` step without `when` after the others, or give the limit the same `when`.")
	llmNoFailover = define("llm-no-failover",
		"A model has several entries, but the next one is not tried after an error response.",
		"Set `retryOn` on the service, such as `[429, 503]`.")
)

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
// findService returns a service of the route's namespace, or nil.
func LLMRoute(route *resource.Route, steps []resource.Step, findService func(name string) *resource.Service) Findings {
	var f Findings
	isLLM := func(step resource.Step) bool { return step.Policy == "llm" }
	for _, step := range steps {
		// An inherited step with a condition may be meant for other routes.
		if isLLM(step) && (step.When == "" || slices.ContainsFunc(route.Steps(), isLLM)) {
			f.checkFailover(route, step, findService)
		}
	}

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

// checkFailover warns about services without retryOn that are followed by another entry of the same model.
func (fs *Findings) checkFailover(
	route *resource.Route,
	step resource.Step,
	findService func(string) *resource.Service,
) {
	var options struct {
		Models map[string][]struct{ Service string }
	}
	_ = json.Unmarshal(step.Options, &options) // the policy reports invalid options

	withoutRetryOn := map[string]bool{}
	for _, entries := range options.Models {
		// The last entry has nothing to fail over to.
		for _, entry := range entries[:max(len(entries)-1, 0)] {
			if s := findService(cmp.Or(entry.Service, route.Service)); s != nil && len(s.RetryOn) == 0 {
				withoutRetryOn[s.Name] = true
			}
		}
	}

	fs.addIf(
		len(withoutRetryOn) > 0,
		llmNoFailover,
		"use",
		"llm does not try the next entry of models after an error response of service %s: set retryOn there, such as [429, 503]",
		strings.Join(slices.Sorted(maps.Keys(withoutRetryOn)), " or "),
	)
}
