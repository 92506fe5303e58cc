package directives

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Allowlist names the directives that resources may use in addition to the default ones; "*" allows all.
type Allowlist []string

// defaultAllowed are the directives that read nothing but the request, and do not send it anywhere.
var defaultAllowed = []string{
	"basic_auth", "encode", "error", "header", "log_append", "log_skip", "method", "redir", "request_body",
	"request_header",
	"respond", "rewrite", "uri",
}

// respondingDirectives are the default directives that can end a request.
var respondingDirectives = []string{"basic_auth", "error", "redir", "respond"}

// rewritingDirectives are the default directives that change what later steps see of a request.
var rewritingDirectives = []string{"method", "request_body", "request_header", "rewrite", "uri"}

// containerDirectives are the directives that begin a block whose lines are directives.
var containerDirectives = []string{"handle", "handle_path", "handle_response", "route"}

// Check rejects names that no directive has.
func (a Allowlist) Check() error {
	var errs []error
	for _, name := range a {
		if name != "*" && !isDirective(name) {
			errs = append(errs, fmt.Errorf("directives: %q is an unknown directive", name))
		}
	}
	return errors.Join(errs...)
}

// isDirective reports whether Caddy knows a directive. Caddy offers no list of them, so it tries to adapt the name.
func isDirective(name string) bool {
	if strings.ContainsAny(name, " \t\r\n{}\"`@#\\") || name == "" {
		return false
	}
	_, err := adaptToJSON(name)
	return err == nil || !strings.Contains(err.Error(), "unrecognized directive")
}

// NamedMatchers returns the request matchers, such as @assets, that the text of a step defines. Only an [Allowlist]
// with "*" accepts them.
func NamedMatchers(text string) []string {
	used, _ := Allowlist{"*"}.checkText(text) // Provision reports the error
	return slices.DeleteFunc(used, func(name string) bool { return !strings.HasPrefix(name, "@") })
}

// checkDirective returns an error if a directive is unknown or not allowed.
func (a Allowlist) checkDirective(name string) error {
	allowsAll := slices.Contains(a, "*")
	isMatcher := strings.HasPrefix(name, "@")
	switch {
	case name == "import":
		return errors.New("import cannot be used here")
	case slices.Contains(defaultAllowed, name) || slices.Contains(a, name):
		return nil
	case allowsAll && (isMatcher || isDirective(name)):
		return nil
	case isMatcher:
		return errors.New("named matchers cannot be used here; the field when of the step can")
	case isDirective(name):
		return fmt.Errorf("%s can be used only if the server's global option dgate has: directives %[1]s", name)
	}

	known := slices.DeleteFunc(slices.Concat(defaultAllowed, a), func(name string) bool { return name == "*" })
	return fmt.Errorf("%s is an unknown directive%s", name, resource.SuggestionSuffix(name, "there are", known))
}

// checkText checks that text has only allowed directives, and returns their names. It must run before the Caddyfile
// adapter, which reads environment variables and files.
func (a Allowlist) checkText(text string) (used []string, _ error) {
	if strings.Contains(text, "{$") {
		return nil, errors.New("environment variables cannot be used here")
	}
	if strings.TrimSpace(text) == "" {
		return nil, errors.New("there are no directives")
	}

	tokens, err := caddyfile.Tokenize([]byte(text), "use") // "use" is the file name for error messages
	if err != nil {
		return nil, err
	}
	return a.checkTokens(text, tokens)
}

// checkTokens checks the directives among the tokens of text, and returns their names. It also checks that the braces
// are balanced.
func (a Allowlist) checkTokens(text string, tokens []caddyfile.Token) (used []string, _ error) {
	holdsDirectives := []bool{true} // a stack: whether the lines of each open block are directives
	var firstWord string            // the first word of the line
	for i, token := range tokens {
		startsLine := i == 0 || tokens[i-1].Line+tokens[i-1].NumLineBreaks() < token.Line
		if startsLine {
			firstWord = token.Text
		}

		switch {
		case token.Text == "}" && !token.Quoted():
			holdsDirectives = holdsDirectives[:len(holdsDirectives)-1]
			if len(holdsDirectives) == 0 {
				return nil, withLineNumber(text, token.Line, errors.New("unexpected }"))
			}
		case token.Text == "{" && !token.Quoted() && !startsLine:
			// Only the block of a container, such as route, holds directives. Other blocks hold options.
			holdsDirectives = append(holdsDirectives, slices.Contains(containerDirectives, firstWord))
		case startsLine && (holdsDirectives[len(holdsDirectives)-1] || firstWord == "import"):
			// An import is checked in any block, because it can appear among options too.
			if err := a.checkDirective(firstWord); err != nil {
				return nil, withLineNumber(text, token.Line, err)
			}
			used = append(used, firstWord)
		}
	}

	if len(holdsDirectives) > 1 {
		return nil, errors.New("unclosed {")
	}
	return used, nil
}
