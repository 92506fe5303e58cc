package when

import (
	"slices"
	"strings"
	"sync"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"
	"github.com/maypok86/otter/v2"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Selection describes the paths that a condition singles out, as path('/admin/*') does. The paths that it exempts, as
// with !path('/health'), are not among them.
type Selection struct {
	// Globs begin with a slash or *, which stands for any text. The condition need not hold for all that they match.
	Globs []string
	// IsComplete is true if the condition holds for no other path.
	IsComplete bool
}

// selectionCache keeps the results of [SelectionOf], because all routes of a namespace share its conditions.
var selectionCache = sync.OnceValue(func() *otter.Cache[string, Selection] {
	return otter.Must(&otter.Options[string, Selection]{
		MaximumSize: 10_000,
		Executor:    func(maintain func()) { maintain() }, // so that no goroutine outlives a call
	})
})

// SelectionOf returns the paths that a condition singles out.
func SelectionOf(source string) Selection {
	if !Reads(source).IsKnownToRead(policyinfo.Path) {
		return Selection{}
	}

	selection, found := selectionCache().GetIfPresent(source)
	if !found {
		tree, _ := Parse(source) // Reads has parsed it
		selection = selectionOf(tree.NativeRep().Expr(), true /* want */)
		selectionCache().Set(source, selection)
	}
	return selection
}

// ExemptionOf returns the paths for which a condition does not hold, as /health for !path('/health').
func ExemptionOf(source string) Selection { return SelectionOf("!(" + source + "\n)") } // it may end in a comment

// selectionOf returns the paths for which an expression has the value want.
func selectionOf(e ast.Expr, want bool) Selection {
	call := e.AsCall()
	switch function := call.FunctionName(); function {
	case operators.LogicalNot:
		return selectionOf(call.Args()[0], !want)
	case operators.LogicalAnd, operators.LogicalOr:
		left := selectionOf(call.Args()[0], want)
		right := selectionOf(call.Args()[1], want)
		needsBoth := (function == operators.LogicalAnd) == want
		return Selection{
			Globs:      slices.Concat(left.Globs, right.Globs),
			IsComplete: (left.IsComplete && right.IsComplete) || (needsBoth && (left.IsComplete || right.IsComplete)),
		}
	default:
		if e.Kind() != ast.CallKind || want == (function == operators.NotEquals) {
			return Selection{}
		}
		return selectionOfTest(e)
	}
}

// selectionOfTest returns the paths with which one matcher, operator or function compares the request's path.
func selectionOfTest(e ast.Expr) (s Selection) {
	var a analysis
	a.visitCall(e)

	function := e.AsCall().FunctionName()
	for _, compared := range a.Comparisons {
		if compared.Parts&policyinfo.Path == 0 {
			continue
		}

		glob := globOf(function, compared)
		isPath := strings.HasPrefix(glob, "/") || strings.HasPrefix(glob, "*")
		namesSomething := glob == "/" || strings.Trim(glob, "/*") != ""
		if isPath && namesSomething {
			s.Globs = append(s.Globs, glob)
		}
	}

	isRegexp := function == "matches" || function == "path_regexp" // it may match anywhere in the path
	s.IsComplete = len(s.Globs) > 0 && len(s.Globs) == len(a.Comparisons) && !isRegexp
	return s
}

// globOf returns a glob for the paths that pass a comparison by a function, or "".
func globOf(function string, compared policyinfo.Comparison) string {
	value := compared.Value
	switch function {
	case "startsWith":
		return value + "*"
	case "endsWith":
		return "*" + value
	case "contains":
		return "*" + value + "*"
	case "matches", "path_regexp":
		if !strings.HasPrefix(value, "/") {
			value = "*" + value
		}
		return value + "*"
	}

	if compared.Whole || function == "path" {
		return value
	}
	return ""
}
