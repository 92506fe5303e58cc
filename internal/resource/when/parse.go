// Package when parses the conditions of routes and steps, and reports what they read. It is the only package that looks
// at their text. It does not evaluate them, because that needs Caddy: see handlers/internal/condition.
package when

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/ast"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// In a syntax tree, the placeholder {path} is the call ph(req, "http.request.uri.path"), as in Caddy's expressions. The
// matcher path('/a', '/b') is the call path(req, ['/a', '/b']).
const (
	RequestVar      = "req"
	PlaceholderFunc = "ph"
)

// partsReadByMatcher maps each request matcher to the parts of the request that it reads.
var partsReadByMatcher = map[string]policyinfo.Parts{
	"method":        policyinfo.Method,
	"host":          policyinfo.Host,
	"path":          policyinfo.Path,
	"path_regexp":   policyinfo.Path,
	"query":         policyinfo.Query,
	"header":        policyinfo.Headers,
	"header_regexp": policyinfo.Headers,
	"client_ip":     policyinfo.Client,
	"remote_ip":     policyinfo.Client,
	"protocol":      policyinfo.Connection,
}

// ErrBrace is the error of a string with a placeholder in it, which a matcher would expand.
var ErrBrace = errors.New(
	"a string must contain neither a brace nor a placeholder; only repeat counts such as {2} are allowed",
)

// parserEnv returns the CEL environment for parsing. Its only macros rewrite the calls of matchers, as described at
// [RequestVar].
var parserEnv = sync.OnceValues(func() (*cel.Env, error) {
	options := []cel.EnvOption{cel.ClearMacros()}
	for name := range partsReadByMatcher {
		withRequest := func(f cel.MacroExprFactory, _ ast.Expr, args []ast.Expr) (ast.Expr, *cel.Error) {
			return f.NewCall(name, f.NewIdent(RequestVar), f.NewList(args...)), nil
		}
		options = append(options, cel.Macros(cel.GlobalVarArgMacro(name, withRequest)))
	}
	return cel.NewCustomEnv(options...)
})

// Parse returns the syntax tree of a condition, which the caller may modify.
func Parse(source string) (*cel.Ast, error) {
	if strings.Contains(source, `\{`) {
		return nil, errors.New("a placeholder cannot be escaped")
	}

	env, err := parserEnv()
	if err != nil {
		return nil, err
	}

	tree, issues := env.Parse(policyinfo.Placeholder.ReplaceAllStringFunc(source, func(written string) string {
		return fmt.Sprintf("%s(%s, %q)", PlaceholderFunc, RequestVar, policyinfo.FullName(written))
	}))
	if issues.Err() != nil {
		return nil, syntaxError(env, source)
	}
	return tree, nil
}

// plainSyntax replaces the jargon of CEL's parser.
var plainSyntax = strings.NewReplacer(
	"Syntax error: ", "",
	"extraneous input", "unexpected",
	"mismatched input", "unexpected",
	"no viable alternative at input", "unexpected",
	"token recognition error at:", "cannot read",
	" expecting <EOF>", " in place of an operator such as && or ||",
	" at '<EOF>'", "",
	"'<EOF>'", "end",
)

// syntaxError locates an error in the source, by parsing it with an identifier of the same length for each placeholder.
func syntaxError(env *cel.Env, source string) error {
	_, issues := env.Parse(policyinfo.Placeholder.ReplaceAllStringFunc(source, func(written string) string {
		return strings.Repeat("_", len(written))
	}))
	if issues.Err() == nil {
		return ErrBrace // the quotes of an expanded placeholder have ended a string
	}

	first := issues.Errors()[0]
	problem, _, _ := strings.Cut(first.Message, " expecting {") // cuts off a list of all tokens
	return fmt.Errorf("%s, at character %d", plainSyntax.Replace(problem), first.Location.Column()+1)
}
