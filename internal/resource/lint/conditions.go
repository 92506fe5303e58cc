package lint

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var (
	unknownPlaceholder = define("unknown-placeholder",
		"A placeholder is unknown, so it is always empty. A guard that depends on it never runs, and a limit counts "+
			"all clients together.",
		"Correct its spelling. If a plugin sets it, ignore this warning.")
	deadComparison = define("dead-comparison",
		"No ordinary request satisfies a part of a condition, such as `path('admin/*')`. A guard that depends on it "+
			"never runs.",
		"Begin paths with `/` or `*`. Write methods in upper case. Write hosts without scheme or port, and read the "+
			"host from `{host}`.")
	conditionTooEarly = define("condition-too-early",
		"A condition reads the user or the route before they are known, so it finds them empty. The steps of a route "+
			"wait for the login of its service, but those of a namespace and the route's own `when` do not.",
		"Put the condition on a step that comes after authentication. If the site authenticates, ignore this warning.")
	encodedInput = define("encoded-input",
		"The condition of a guard reads the URI, the query or the `Cookie` header without decoding it. A client can "+
			"skip the guard by encoding the same request differently.",
		"Read `{path}`, `{query.name}` or `{cookie.name}`, which are decoded.")
	listAsString = define("list-as-string",
		"A condition compares a list of groups, roles, scopes or tags with one string, so its result changes when "+
			"the list has a second item. Steps that can reject requests are the exception: they also run if any one "+
			"item matches.",
		"Write `'admin' in {http.auth.user.groups}`.")
)

// Condition is a `when`, as the rules see it.
type Condition struct {
	policyinfo.Reads
	// Unset has the full names of its placeholders that no request sets. Those for route parameters are left out.
	Unset []string
	// NeverHoldsAdvice is set if a defect keeps all requests from satisfying it, and says how to correct that.
	NeverHoldsAdvice string
}

// RouteConditionFindings returns the findings about the condition of a route. Each message continues a sentence that
// begins with the word "when".
func RouteConditionFindings(c Condition) (f Findings) {
	for _, name := range c.Unset {
		f.Add(unknownPlaceholder, "", "reads %s, which no request sets, so it is always empty: check its spelling",
			policyinfo.FormatPlaceholder(name))
	}
	if i := slices.IndexFunc(c.Placeholders, isSetBySteps); i >= 0 {
		f.Add(conditionTooEarly, "",
			"is evaluated before the steps, so %s is empty unless the site sets it: put the condition on a step",
			policyinfo.FormatPlaceholder(c.Placeholders[i]))
	}
	return append(f, c.deadComparisonFindings()...)
}

// isSetBySteps reports whether a placeholder gets its value only after a route has matched.
func isSetBySteps(name string) bool {
	return strings.HasPrefix(name, "http.auth.") || strings.HasPrefix(name, "http.dgate.")
}

// stepConditionFindings returns the findings about the condition of a step. onRoute is false for a step of a namespace
// or service. mayBeAuthenticated is true if an earlier step may authenticate.
func stepConditionFindings(step *Step, onRoute, mayBeAuthenticated bool) (findings Findings) {
	c := step.Condition
	for _, name := range c.Unset {
		findings.Add(unknownPlaceholder, "",
			"has a condition on %s, which no request sets, so it is always empty: check its spelling",
			policyinfo.FormatPlaceholder(name))
	}
	for _, name := range c.Params {
		findings.addIf(!onRoute, missingParameter, "", // routes.go checks the steps of a route
			"has a condition on {path.%s}, which is empty on routes without the parameter {%[1]s}", name)
	}

	findings.addIf(onRoute && !mayBeAuthenticated && c.IsKnownToRead(policyinfo.User), conditionTooEarly, "",
		"has a condition on the user, but no earlier step authenticates: the user is empty unless the site does")

	mayGuard := step.Traits.Guard != policyinfo.NoGuard
	// A condition with a percent sign (MentionsEscapes) is about the encoding itself, so it reads the input on purpose.
	if input := c.firstComparedInput(readsEncodedInput); input != "" && mayGuard && !c.MentionsEscapes {
		findings.Add(encodedInput, "",
			"has a condition on %s, which clients can spell in several ways: use {path}, {query.name} or {cookie.name}",
			input)
	}
	if input := c.firstComparedInput(comparesWholeList); input != "" {
		findings.Add(
			listAsString, "", "compares all of %s as one string: to find an item, write 'item' in %[1]s", input,
		)
	}
	if defects := step.conditionDefects(); defects != nil {
		return append(findings, defects...)
	}
	return append(findings, c.deadComparisonFindings()...)
}

// conditionDefects reports a guard whose condition never holds.
func (s *Step) conditionDefects() (f Findings) {
	f.addIf(s.Condition.NeverHoldsAdvice != "" && IsWrittenAsGuard(s.Step, s.Traits), OpenGuard, "",
		"admits everyone, because no request satisfies its when: %s", s.Condition.NeverHoldsAdvice)
	return f
}

// firstComparedInput returns the input of the first comparison for which selects is true, as messages show it, or "". A
// comparison with the empty string does not count, because it only asks whether there is a value.
func (c Condition) firstComparedInput(selects func(policyinfo.Comparison) bool) string {
	for _, comparison := range c.Comparisons {
		if comparison.Value != "" && selects(comparison) {
			return policyinfo.FormatPlaceholder(comparison.Input)
		}
	}
	return ""
}

// encodedInputs are the placeholders that are not percent-decoded.
var encodedInputs = []string{"{uri}", "{query}", "{orig_uri}", "{orig_query}", "{header.Cookie}"}

func readsEncodedInput(c policyinfo.Comparison) bool {
	return slices.Contains(encodedInputs, policyinfo.FormatPlaceholder(c.Input))
}

// listClaim matches the placeholders of the claims that are lists with most providers.
var listClaim = regexp.MustCompile(`^http\.auth\.user\.(.*[.:/])?(groups|roles|permissions|scope|scp|tags)$`)

func comparesWholeList(c policyinfo.Comparison) bool {
	return c.Whole && listClaim.MatchString(c.Input)
}

// deadComparisons lists inputs, each with a pattern for the strings that it never equals.
var deadComparisons = []struct {
	input   string
	value   *regexp.Regexp
	message string
}{
	{"path", regexp.MustCompile(`^[\w^]`), "tests a path that never matches: begin it with / or *"},
	{"host", regexp.MustCompile(`^[\w.*-]+:(\d+$|//)`), "tests a host that never matches: omit the scheme and port"},
	{
		"http.request.method", regexp.MustCompile(`^[a-z]`),
		"compares {method} with a lower-case name: write it in upper case",
	},
}

// deadComparisonFindings reports the parts of a condition that no ordinary request satisfies.
func (c Condition) deadComparisonFindings() (f Findings) {
	for _, dead := range deadComparisons {
		input := c.firstComparedInput(func(comparison policyinfo.Comparison) bool {
			// A regular expression such as (?i)get may well match a method, so a method must be compared as a whole.
			isConclusive := comparison.Whole || comparison.Parts != policyinfo.Method
			return comparison.Input == dead.input && isConclusive && dead.value.MatchString(comparison.Value)
		})
		f.addIf(input != "", deadComparison, "", "%s", dead.message)
	}

	f.addIf(slices.Contains(c.Placeholders, policyinfo.HeaderPrefix+"Host"), deadComparison, "",
		"reads {header.Host}, which is always empty: write {host}")
	return append(f, droppedHeaderFindings(droppedHeader, "", c.Headers...)...)
}
