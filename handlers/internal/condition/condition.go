// Package condition compiles and evaluates `when`: the part of Caddy's expression language that reads only the request.
//
// Caddy's own expression matcher builds a CEL environment for each expression, which takes milliseconds and hundreds
// of kilobytes. Conditions share one environment, and call Caddy's request matchers from it.
//
//   - condition.go: the operators and placeholders that a condition may use, its errors, and its evaluation
//   - environment.go: the values and types of placeholders. matchers.go: the matchers that it may call
//   - items.go: comparing a claim that is a list. query.go: malformed query parameters
//   - repeats.go: the values of a repeated parameter, header or cookie
//   - readings.go: whether a condition holds for any or all of those values, and for another spelling of the method
package condition

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// ErrPlaceholderUnset is wrapped by the error of a condition that cannot be evaluated with an empty placeholder, as in
// int({header.X}).
var ErrPlaceholderUnset = errors.New("a placeholder is not set")

// Condition selects the requests that a step applies to.
type Condition struct {
	program    cel.Program
	reads      requestFields
	queryNames []string   // the query parameters that placeholders read; a matcher checks its own
	liveInput  string     // see LiveInput
	anyItem    *Condition // the variant for MatchingAnyItem; nil if the condition reads no claim
}

// operators lists what a condition can call besides matchers. None builds a string, which could name a placeholder.
var operators = []string{
	"_&&_", "_||_", "!_", "_==_", "_!=_", "_<_", "_<=_", "_>_", "_>=_", "@in", "-_", "_?_:_",
	"startsWith", "endsWith", "contains", "matches", "size", "int", "double",
}

// These patterns identify the placeholders whose values are determined by the method, URL and headers alone: those
// that match requestPlaceholder, but not connectionSpecific.
var (
	requestPlaceholder = regexp.MustCompile(`^http\.(request|dgate)\.`)
	connectionSpecific = regexp.MustCompile(`^http\.request\.(remote|tls|proto|local|uuid|duration)`)
)

// Compile checks and compiles an expression.
func (cc *Compiler) Compile(source string) (*Condition, error) {
	const wholeClaims, anyItem = false, true
	c, err := cc.compile(source, wholeClaims)
	if err == nil && c.reads.IsKnownToRead(policyinfo.User) {
		c.anyItem, err = cc.compile(source, anyItem)
	}
	return c, err
}

// compile parses, checks and compiles an expression. With anyItem, a comparison with a token's claim that is a list
// also holds if it holds for one item of the list; see [Condition.MatchingAnyItem].
func (cc *Compiler) compile(source string, anyItem bool) (*Condition, error) {
	parsed, err := when.Parse(source)
	if err != nil {
		return nil, err
	}

	c := &Condition{reads: requestFields{when.Reads(source)}}
	env, err := cc.env()
	if err != nil {
		return nil, err
	}

	if err := c.checkAndAdaptTree(parsed.NativeRep().Expr()); err != nil {
		return nil, err
	}

	if anyItem {
		rewriteForItems(parsed.NativeRep())
	}

	checked, issues := env.Check(parsed)
	if issues.Err() != nil {
		return nil, errors.New(issues.Errors()[0].Message)
	}
	if checked.OutputType() != cel.BoolType {
		return nil, fmt.Errorf("the result must be a bool, not %s", checked.OutputType())
	}

	c.program, err = env.Program(checked, cel.EvalOptions(cel.OptOptimize), cel.CustomDecorator(cc.precompileMatcher))
	return c, err
}

// hasBraceOutsideRepeatCounts reports whether a string has a brace outside of a regular expression's repeat counts,
// such as {2,3}.
func hasBraceOutsideRepeatCounts(text string) bool {
	return strings.Contains(resource.RepeatCount.ReplaceAllString(text, ""), "{")
}

func forbiddenPlaceholder(name string) error {
	return fmt.Errorf(
		"the placeholder {%s} cannot be used here; request placeholders such as {method} and {header.X-Tenant} can",
		name,
	)
}

// checkAndAdaptTree calls [Condition.checkAndAdaptNode] for every node below and including root, and returns the first
// error.
func (c *Condition) checkAndAdaptTree(root ast.Expr) error {
	var firstErr error
	ast.PostOrderVisit(root, ast.NewExprVisitor(func(e ast.Expr) {
		if err := c.checkAndAdaptNode(e); firstErr == nil {
			firstErr = err
		}
	}))
	return firstErr
}

// checkAndAdaptNode rejects a node of the syntax tree that could read more than the request. It records what the node
// reads, and makes its placeholders yield the type with which they are compared.
//
// The parser has replaced each placeholder with a call of placeholderFunc, whose two arguments are the request and the
// placeholder's name. CEL represents operators as calls too, with names such as _<_ and @in.
func (c *Condition) checkAndAdaptNode(expr ast.Expr) error {
	if text, ok := expr.AsLiteral().(types.String); ok && containsPlaceholder(string(text)) {
		return when.ErrBrace
	}
	if expr.Kind() != ast.CallKind {
		return nil
	}

	function := expr.AsCall().FunctionName()
	args := expr.AsCall().Args()
	switch {
	case function == placeholderFunc && len(args) == 2:
		key, _ := when.PlaceholderOf(expr)
		return c.recordPlaceholder(key)
	case matchers[function].build != nil:
		c.liveInput = cmp.Or(c.liveInput, matchers[function].liveInput)
	case slices.Contains(operators, function):
		adaptOperands(function, args)
	default:
		return fmt.Errorf("%s cannot be used here", strings.Trim(function, "_@"))
	}
	return nil
}

// containsPlaceholder reports whether a string literal has a placeholder, in braces or as the call that replaces it.
func containsPlaceholder(text string) bool {
	return hasBraceOutsideRepeatCounts(text) || strings.Contains(text, placeholderFunc+"("+requestVar)
}

// recordPlaceholder records that the condition reads the placeholder key, or rejects it.
func (c *Condition) recordPlaceholder(key string) error {
	// A plugin may set any placeholder that begins with "http.", so an unknown one is not rejected here.
	if !strings.HasPrefix(key, "http.") {
		return forbiddenPlaceholder(key)
	}

	if name, ok := strings.CutPrefix(key, policyinfo.QueryPrefix); ok {
		c.queryNames = append(c.queryNames, name)
	}
	if !requestPlaceholder.MatchString(key) || connectionSpecific.MatchString(key) {
		c.liveInput = "{" + key + "}"
	}
	return nil
}

// adaptOperands makes the placeholders among args yield the type that the operator and the other operands call for.
func adaptOperands(operator string, args []ast.Expr) {
	hasString := hasLiteral(args, types.StringType)
	switch {
	case operator == "@in" && args[1].AsCall().FunctionName() == placeholderFunc:
		setPlaceholderReader(listFunc, args[1])
	case strings.ContainsAny(operator, "<>") && !hasString:
		setPlaceholderReader(orderedFunc, args...)
	case needsTypes(operator, args) && !hasString:
		setPlaceholderReader(typedFunc, args...)
	case hasLiteral(args, types.NullType): // an unset placeholder equals both '' and null
		setPlaceholderReader(nullableFunc, args...)
	case hasString && !needsTypes(operator, args) && operator != "_?_:_":
		setPlaceholderReader(stringFunc, args...)
	}
}

// needsTypes reports whether an operation is one on booleans or numbers.
func needsTypes(operator string, args []ast.Expr) bool {
	return slices.Contains([]string{"_&&_", "_||_", "!_", "_<_", "_<=_", "_>_", "_>=_"}, operator) ||
		hasLiteral(args, types.BoolType, types.IntType, types.UintType, types.DoubleType) ||
		slices.ContainsFunc(args, func(e ast.Expr) bool {
			return slices.Contains([]string{"int", "double", "size"}, e.AsCall().FunctionName())
		})
}

// setPlaceholderReader makes the placeholders among args be read by another function, which returns a suitable type.
func setPlaceholderReader(function string, args ...ast.Expr) {
	for _, arg := range args {
		if arg.AsCall().FunctionName() == placeholderFunc {
			arg.SetKindCase(ast.NewExprFactory().NewCall(arg.ID(), function, arg.AsCall().Args()...))
		}
	}
}

// hasLiteral reports whether args, or a list among them, has a literal of one of the types.
func hasLiteral(args []ast.Expr, wanted ...ref.Type) bool {
	return slices.ContainsFunc(args, func(e ast.Expr) bool {
		return (e.Kind() == ast.LiteralKind && slices.Contains(wanted, e.AsLiteral().Type())) ||
			hasLiteral(e.AsList().Elements(), wanted...)
	})
}

// Reads returns what the condition reads. A nil condition reads nothing.
func (c *Condition) Reads() policyinfo.Reads {
	if c == nil {
		return policyinfo.Reads{}
	}
	return c.reads.Reads
}

// LiveInput names something that the condition reads and only a real request has, or returns "".
func (c *Condition) LiveInput() string { return c.liveInput }

// Match evaluates the condition. A WebSocket is a GET in every version of HTTP.
func (c *Condition) Match(r *http.Request) (bool, error) {
	if httpmsg.IsWebSocketConnect(r) {
		r = r.WithContext(r.Context())
		r.Method = http.MethodGet
	}

	// A malformed parameter that the condition reads is an error. Only the error is of interest here.
	if c.queryNames != nil {
		if _, err := dropMalformedPairs(r.URL.RawQuery, c.queryNames); err != nil {
			return false, err
		}
	}

	in := input{r}
	result, _, err := c.program.Eval(in)
	if err == nil {
		return result == types.True, nil
	}

	// If a placeholder is unset, it is taken to be the cause of the failure.
	for _, key := range c.reads.Placeholders {
		if value := in.placeholder(key); value == nil || value == "" {
			return false, fmt.Errorf("%w: {%s}", ErrPlaceholderUnset, key)
		}
	}
	return false, err
}
