package when

import (
	"regexp"
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// deadInput describes the strings that an input never equals, and never begins with.
type deadInput struct {
	values *regexp.Regexp
	advice string
}

func deadPath() deadInput {
	return deadInput{regexp.MustCompile(`^[\w^]`), "begin the path with /"}
}

func deadHost() deadInput {
	return deadInput{regexp.MustCompile(`^[\w.*-]+:(\d+$|//)`), "write the host without scheme and port"}
}

var (
	deadInputsByMatcher     = map[string]deadInput{"path": deadPath(), "host": deadHost()}
	deadInputsByPlaceholder = map[string]deadInput{
		"http.request.uri.path":          deadPath(),
		"http.request.host":              deadHost(),
		"http.request.method":            {regexp.MustCompile(`^[a-z]+$`), "write the method in upper case"},
		policyinfo.HeaderPrefix + "Host": {regexp.MustCompile(`.`), "write {host}, because {header.Host} is empty"},
	}
)

// verdict is the result of an expression, if a defect makes it the same for all ordinary requests.
type verdict struct {
	advice string // corrects the defect; "" if the result depends on the request
	holds  bool
}

func (v verdict) is(holds bool) bool { return v.advice != "" && v.holds == holds }

func (v verdict) negated() verdict { return verdict{advice: v.advice, holds: !v.holds} }

// NeverHolds reports whether a defect, as in path('admin/*'), keeps all ordinary requests from satisfying a condition,
// and says how to correct it. A defect in one of several alternatives is not enough.
func NeverHolds(source string) (advice string, never bool) {
	if source == "" {
		return "", false
	}
	tree, err := Parse(source)
	if err != nil {
		return "", false
	}

	v := verdictOf(tree.NativeRep().Expr())
	if !v.is(false) {
		return "", false
	}
	return v.advice, true
}

func verdictOf(e ast.Expr) verdict {
	call := e.AsCall()
	args := call.Args()
	if call.IsMemberFunction() { // a.startsWith(b) is startsWith(a, b)
		args = append([]ast.Expr{call.Target()}, args...)
	}

	function := call.FunctionName()
	if function == operators.LogicalNot {
		return verdictOf(args[0]).negated()
	}
	if len(args) != 2 {
		return verdict{}
	}

	switch function {
	case operators.LogicalAnd:
		return both(verdictOf(args[0]), verdictOf(args[1]))
	case operators.LogicalOr:
		return both(verdictOf(args[0]).negated(), verdictOf(args[1]).negated()).negated()
	case operators.Equals:
		return verdictOfEquality(args[0], args[1])
	case operators.NotEquals:
		return verdictOfEquality(args[0], args[1]).negated()
	case operators.In, "startsWith":
		return verdictOfPlaceholder(args[0], args[1])
	}
	return deadInputsByMatcher[function].compareWith(args[1]) // the first argument of a matcher is the request
}

// both returns the verdict of a && b.
func both(a, b verdict) verdict {
	switch {
	case a.is(false):
		return a
	case b.is(false), a.is(true) && b.is(true):
		return b
	}
	return verdict{}
}

func verdictOfEquality(a, b ast.Expr) verdict {
	if _, ok := PlaceholderOf(a); ok {
		return verdictOfPlaceholder(a, b)
	}
	return verdictOfPlaceholder(b, a)
}

func verdictOfPlaceholder(placeholder, operand ast.Expr) verdict {
	name, _ := PlaceholderOf(placeholder)
	return deadInputsByPlaceholder[name].compareWith(operand)
}

// compareWith returns the verdict of comparing the input with a string, or with any string of a list.
func (d deadInput) compareWith(operand ast.Expr) verdict {
	mayMatch := func(e ast.Expr) bool {
		text, isLiteral := stringLiteralOf(e)
		return !isLiteral || !d.values.MatchString(text)
	}

	values := possibleValuesOf(operand)
	if d.values == nil || len(values) == 0 || slices.ContainsFunc(values, mayMatch) {
		return verdict{}
	}
	return verdict{advice: d.advice, holds: false}
}
