package when

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"
	"github.com/maypok86/otter/v2"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// maxComparisons limits the pairs of inputs and strings, whose number multiplies if a condition compares two lists. A
// condition that has more counts as reading anything.
const maxComparisons = 50_000

// readsCache keeps the results of [Reads], because each change looks at the conditions of many routes again, and
// parsing is slow. It holds about 16 MiB, which is enough for 25,000 ordinary conditions.
var readsCache = sync.OnceValue(func() *otter.Cache[string, policyinfo.Reads] {
	return otter.Must(&otter.Options[string, policyinfo.Reads]{
		MaximumWeight: 16 << 20,
		Weigher: func(source string, r policyinfo.Reads) uint32 {
			// An estimate of the entry's memory.
			bytes := 400 + 2*len(source)
			for _, c := range r.Comparisons {
				bytes += 48 + len(c.Value)
			}
			return uint32(bytes)
		},
		Executor: func(maintain func()) { maintain() }, // so that no goroutine outlives a call
	})
})

// Reads returns what a condition reads. The empty condition reads nothing, and an invalid one may read anything.
func Reads(source string) policyinfo.Reads {
	if source == "" {
		return policyinfo.Reads{}
	}
	reads, found := readsCache().GetIfPresent(source)
	if !found {
		reads = analyze(source)
		readsCache().Set(source, reads)
	}
	return reads
}

// analysis collects what the nodes of a syntax tree read.
type analysis struct{ policyinfo.Reads }

// analyze parses a condition, and returns what it reads.
func analyze(source string) policyinfo.Reads {
	tree, err := Parse(source)
	if err != nil {
		return policyinfo.Reads{Parts: policyinfo.Unknown, UnknownExpression: true}
	}

	var a analysis
	ast.PostOrderVisit(tree.NativeRep().Expr(), ast.NewExprVisitor(a.visit))

	// Sort the comparisons, so that equal conditions have equal results, and duplicates can be removed.
	slices.SortFunc(a.Comparisons, compareComparisons)
	a.Comparisons = slices.Compact(a.Comparisons)

	a.Address = addressTestOf(tree.NativeRep().Expr())
	return a.Reads
}

// compareComparisons orders comparisons by input and value. Partial ones come before whole ones.
func compareComparisons(x, y policyinfo.Comparison) int {
	order := cmp.Or(cmp.Compare(x.Input, y.Input), cmp.Compare(x.Value, y.Value))
	if order != 0 || x.Whole == y.Whole {
		return order
	}
	if x.Whole {
		return 1
	}
	return -1
}

// visit records what one node of the syntax tree reads.
func (a *analysis) visit(e ast.Expr) {
	switch e.Kind() {
	case ast.LiteralKind:
		text, _ := stringLiteralOf(e)
		a.MentionsEscapes = a.MentionsEscapes || strings.Contains(text, "%")
	case ast.CallKind:
		a.visitCall(e)
	case ast.ListKind, ast.MapKind: // their items are visited
	default:
		if e.AsIdent() != RequestVar {
			a.addUnknownExpression()
		}
	}
}

// addUnknownExpression records that the condition has something that may read anything.
func (a *analysis) addUnknownExpression() {
	a.Parts |= policyinfo.Unknown
	a.UnknownExpression = true
}

// visitCall records what a placeholder, a matcher, an operator or a function reads, and which strings it compares.
func (a *analysis) visitCall(e ast.Expr) {
	if name, ok := PlaceholderOf(e); ok {
		a.AddPlaceholder(name)
		return
	}

	call := e.AsCall()
	function := call.FunctionName()
	switch {
	case call.IsMemberFunction(): // a.matches(b) is matches(a, b)
		a.visitFunction(function, append([]ast.Expr{call.Target()}, call.Args()...))
	case partsReadByMatcher[function] != 0:
		a.visitMatcher(function, call.Args()[1].AsList().Elements()) // the first argument is the request
	default:
		a.visitFunction(function, call.Args())
	}
}

// visitFunction records which strings an operator or a function compares. An unknown one may read anything.
func (a *analysis) visitFunction(function string, args []ast.Expr) {
	// These say whether all of the input must equal the string.
	const whole, partial = true, false

	switch function {
	case operators.Equals, operators.NotEquals:
		a.recordComparison(args[0], stringLiteralsOf(args[1]), whole)
		a.recordComparison(args[1], stringLiteralsOf(args[0]), whole)
	case operators.In:
		a.recordComparison(args[0], stringLiteralsOf(args[1]), whole)
		// A placeholder on the right is a list, as in 'admin' in {http.auth.user.groups}. The string is only a part of
		// it.
		_, isList := PlaceholderOf(args[1])
		a.recordComparison(args[1], stringLiteralsOf(args[0]), !isList)
	case "startsWith", "endsWith", "contains",
		operators.Less, operators.LessEquals, operators.Greater, operators.GreaterEquals:
		if len(args) == 2 {
			a.recordComparison(args[0], stringLiteralsOf(args[1]), partial)
			a.recordComparison(args[1], stringLiteralsOf(args[0]), partial)
		}
	case "matches":
		if len(args) == 2 {
			a.recordComparison(args[0], wildcardFormsOf(stringLiteralsOf(args[1])), partial)
		}
	case operators.LogicalAnd, operators.LogicalOr, operators.LogicalNot, operators.Negate, operators.Conditional,
		"size", "int", "double":
		// These read nothing but their operands, which are visited separately.
	default:
		a.addUnknownExpression()
	}
}

// visitMatcher records what a call of a request matcher reads.
func (a *analysis) visitMatcher(name string, args []ast.Expr) {
	a.Parts |= partsReadByMatcher[name]
	if len(args) == 0 {
		return // Compile rejects it
	}

	const whole = false // a matcher's argument is a pattern, which the input need not equal
	last := args[len(args)-1]
	switch name {
	case "path", "host":
		for _, arg := range args {
			a.addComparisons(name, partsReadByMatcher[name], stringLiteralsOf(arg), whole)
		}
	case "path_regexp":
		a.SetsCaptures = true
		a.addComparisons(name, partsReadByMatcher[name], wildcardFormsOf(stringLiteralsOf(last)), whole)
	case "header_regexp":
		a.SetsCaptures = true
		a.addName(a.AddHeader, args[max(len(args)-2, 0)]) // the header precedes the expression
	case "header":
		a.addMapKeys(a.AddHeader, last)
	case "query":
		a.addMapKeys(a.AddQueryParam, last)
	}
}

// addMapKeys records the names in the argument of a matcher such as header({'X-Beta': '1'}).
func (a *analysis) addMapKeys(add func(name string), arg ast.Expr) {
	a.ComputedNames = a.ComputedNames || arg.Kind() != ast.MapKind
	for _, entry := range arg.AsMap().Entries() {
		a.addName(add, entry.AsMapEntry().Key())
	}
}

// addName passes e to add if it is a string literal, and otherwise records that a name is computed.
func (a *analysis) addName(add func(name string), e ast.Expr) {
	if name, ok := stringLiteralOf(e); ok {
		add(name)
	} else {
		a.ComputedNames = true
	}
}

// recordComparison records that the placeholders in an operand are compared with some strings.
func (a *analysis) recordComparison(operand ast.Expr, values []string, whole bool) {
	for _, e := range possibleValuesOf(operand) {
		if name, ok := PlaceholderOf(e); ok {
			a.addComparisons(name, policyinfo.PartsOf(name), values, whole)
		}
	}
}

// addComparisons records that an input is compared with each of the values.
func (a *analysis) addComparisons(input string, parts policyinfo.Parts, values []string, whole bool) {
	if len(a.Comparisons)+len(values) > maxComparisons {
		a.addUnknownExpression()
		return
	}
	for _, value := range values {
		a.Comparisons = append(a.Comparisons, policyinfo.Comparison{
			Input: input, Parts: parts, Value: value, Whole: whole,
		})
	}
}

// possibleValuesOf returns the expressions that an operand can stand for: the items of a list, the keys of a map, the
// branches of a ? b : c, or else the operand itself.
func possibleValuesOf(e ast.Expr) (values []ast.Expr) {
	var inner []ast.Expr
	switch {
	case e.Kind() == ast.ListKind:
		inner = e.AsList().Elements()
	case e.Kind() == ast.MapKind:
		for _, entry := range e.AsMap().Entries() {
			inner = append(inner, entry.AsMapEntry().Key())
		}
	case e.AsCall().FunctionName() == operators.Conditional:
		inner = e.AsCall().Args()[1:]
	default:
		return []ast.Expr{e}
	}

	for _, item := range inner {
		values = append(values, possibleValuesOf(item)...)
	}
	return values
}

// stringLiteralsOf returns the string literals that an operand can stand for.
func stringLiteralsOf(operand ast.Expr) (literals []string) {
	for _, e := range possibleValuesOf(operand) {
		if text, ok := stringLiteralOf(e); ok {
			literals = append(literals, text)
		}
	}
	return literals
}

func stringLiteralOf(e ast.Expr) (string, bool) {
	text, ok := e.AsLiteral().(types.String)
	return string(text), ok
}

// PlaceholderOf returns the full name of the placeholder that a node of a syntax tree reads.
func PlaceholderOf(e ast.Expr) (fullName string, ok bool) {
	if call := e.AsCall(); call.FunctionName() == PlaceholderFunc && len(call.Args()) == 2 {
		return stringLiteralOf(call.Args()[1])
	}
	return "", false
}
