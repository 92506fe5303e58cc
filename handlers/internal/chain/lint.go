package chain

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// linted is a step that is decoded but not provisioned.
type linted struct {
	resource.Step
	policy.Traits
	name    string // in warnings
	handler policy.Handler
	// repeated is true after an earlier step of the same exclusive policy, and identified after a step that may
	// authenticate.
	repeated, identified bool
}

// orderRules lists orders of two steps that are probably wrong.
var orderRules = []struct {
	wrong   func(first, later *linted) bool
	warning string // with the names of both
}{
	{func(first, later *linted) bool {
		_, caches := first.handler.(policy.Cacher)
		return caches && !cacheSafe(&later.Traits, later.When)
	}, "%s stores nothing, because %s comes after it and may treat clients differently: move it after that step"},
	{func(first, later *linted) bool {
		return first.NeedsIdentity && later.Phase == policy.PhaseAuthentication
	}, "%s does not know the user yet, because %s comes after it: move it after that step"},
	{func(first, later *linted) bool {
		return rejects(first.Phase) && later.Phase == policy.PhaseCORS && !later.repeated
	}, "%s rejects preflight requests before %s can respond to them: move it after that step"},
	{func(first, later *linted) bool {
		return first.Exclusive && first.When == "" && first.name == later.name
	}, "%s applies to every request, so the second %s never runs: merge them, or add when to the first"},
}

// Lint returns warnings about the steps of a resource. names are what the warnings call them.
func Lint(sources []resource.Step, names []string, where policy.LintContext) (warnings []string) {
	var steps []*linted
	for i, source := range sources {
		st := &linted{Step: source, name: names[i]}
		if spec, ok := policy.Lookup(source.Policy); ok {
			st.handler, st.Traits, _ = spec.Decode(new(policy.Env), source.Options) // Try reports the error
		}
		for _, earlier := range steps {
			st.repeated = st.repeated || st.Exclusive && earlier.Policy == st.Policy
			st.identified = st.identified || earlier.Phase == policy.PhaseAuthentication ||
				earlier.Traits.Guard == policy.UnknownGuard
		}
		steps = append(steps, st)
		for _, warning := range st.lint(where) {
			warnings = append(warnings, st.name+" "+warning)
		}
	}
	for _, rule := range orderRules {
		for i, first := range steps {
			if at := slices.IndexFunc(steps[i+1:], func(later *linted) bool {
				return rule.wrong(first, later)
			}); at >= 0 {
				warnings = append(warnings, fmt.Sprintf(rule.warning, first.name, steps[i+1+at].name))
			}
		}
	}
	return warnings
}

var (
	// encodedInput matches a test of a placeholder that is not percent-decoded, other than for emptiness.
	encodedInput = regexp.MustCompile(
		`(\{(?:http\.request\.)?(?:(?:orig_)?(?:uri|query|uri\.query)|header\.Cookie)\})(?:\.[^s]|\.starts|\s*(?:[!=]=|in)[\s\[]*['"][^'"])`,
	)
	// comparedList matches a comparison that misses users with a second group, role, scope or tag.
	comparedList = regexp.MustCompile(
		`(\{http\.auth\.user\.(?:[^{}]*[.:/])?(?:groups|roles|permissions|scope|scp|tags)\})\s*(?:[!=]=|in)[\s\[]*['"][^'"]`,
	)
)

func (st *linted) lint(where policy.LintContext) (warnings []string) {
	if linter, ok := st.handler.(policy.Linter); ok {
		warnings = linter.Lint(where)
	}
	if spec, ok := policy.Lookup(st.Policy); ok {
		notes, _ := options.Decode(st.Policy, st.Options, spec.New(new(policy.Env))) // Try reports the error
		warnings = append(warnings, notes.Warnings...)
	}
	if hint := options.VariableHint(string(st.Options)); hint != "" {
		warnings = append(warnings, "uses the name of a variable, not its value: "+hint)
	}
	for _, name := range options.UnknownPlaceholders(st.When) {
		if params := resource.PathParams(name); params == nil {
			warnings = append(
				warnings,
				"has a condition on "+name+", which no request sets, so it is always empty: check its spelling",
			)
		} else if where.Routed == nil { // a route has its own warning
			warnings = append(
				warnings, "has a condition on "+name+", which is empty on routes without the parameter {"+params[0]+"}",
			)
		}
	}
	if where.Routed != nil && !st.identified && strings.Contains(st.When, "{http.auth.user.") {
		warnings = append(
			warnings,
			"has a condition on the user, but no earlier step authenticates: the user is empty unless the site does",
		)
	}
	if found := encodedInput.FindStringSubmatch(st.When); found != nil && st.Traits.Guard != policy.NoGuard &&
		!strings.Contains(st.When, "%") {
		warnings = append(
			warnings,
			"has a condition on "+found[1]+
				", which clients can spell in several ways: use {path}, {query.name} or {cookie.name}",
		)
	}
	if found := comparedList.FindStringSubmatch(st.When); found != nil {
		warnings = append(
			warnings, "compares all of "+found[1]+" as one string: to find an item, write 'item' in "+found[1],
		)
	}
	return append(warnings, lintComparisons(st.When)...)
}
