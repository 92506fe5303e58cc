package kong

import (
	"encoding/json"
	"reflect"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// options is a JSON object that keeps the order of its members.
type options []option

type option struct {
	name  string
	value any
}

// withUnlessEmpty adds a member unless its value is zero or empty.
func (o options) withUnlessEmpty(name string, value any) options {
	if v := reflect.ValueOf(value); v.IsZero() || (v.Kind() == reflect.Slice && v.Len() == 0) {
		return o
	}
	return append(slices.Clip(o), option{name, value})
}

// set is like withUnlessEmpty, but changes o.
func (o *options) set(name string, value any) { *o = o.withUnlessEmpty(name, value) }

// MarshalJSON implements [json.Marshaler].
func (o options) MarshalJSON() ([]byte, error) {
	members := make([]string, len(o))
	for i, m := range o {
		members[i] = string(toJSON(m.name)) + ":" + string(toJSON(m.value))
	}
	return []byte("{" + strings.Join(members, ",") + "}"), nil
}

// toJSON returns a value as JSON.
func toJSON(value any) json.RawMessage {
	data, err := resource.MarshalUnescaped(value)
	if err != nil {
		panic(err) // the values are strings, integers, booleans and lists of them
	}
	return data
}

// step is an element of a `use` list.
type step struct {
	policy       string
	options      any
	when         string
	guard        bool // whether it admits only some clients
	staysOnRoute bool // whether it belongs on the route, even if the other routes of the service have it too
}

// MarshalJSON implements [json.Marshaler].
func (s step) MarshalJSON() ([]byte, error) {
	return options{
		{s.policy, s.options},
	}.withUnlessEmpty("when", s.when).
		withUnlessEmpty("guard", s.guard).
		MarshalJSON()
}

// caddyStep returns a step of the policy caddy, which runs the given lines of Caddyfile directives.
func caddyStep(lines ...string) step {
	text := strings.Join(lines, "\n")
	if strings.Contains(text, "\n") {
		text += "\n"
	}
	return step{policy: "caddy", options: text}
}

// guardStep is like [caddyStep] for a step that admits only some clients.
func guardStep(lines ...string) step {
	s := caddyStep(lines...)
	s.guard = true
	return s
}

// onlyIf adds a condition to a step.
func (s step) onlyIf(condition string) step {
	s.when = and(condition, s.when)
	return s
}

var (
	plainToken = regexp.MustCompile(`^[^\s"'` + "`" + `#<\\]+$`)
	// headerName excludes the characters that Caddy's header directives read as operators or wildcards.
	headerName = regexp.MustCompile(`^[A-Za-z0-9][\w.-]*$`)
)

// caddyfileToken quotes a string for a Caddyfile. It fails if Caddy would change the string, as it does with
// placeholders.
func caddyfileToken(text string) (quoted string, ok bool) {
	switch {
	case strings.ContainsAny(text, "{}\r\n"):
		return "", false
	case plainToken.MatchString(text):
		return text, true
	case !strings.ContainsAny(text, `"\`):
		return `"` + text + `"`, true
	}
	return "`" + text + "`", !strings.Contains(text, "`")
}

// quote returns a string literal for a condition. The string must have no braces.
func quote(text string) string {
	quoted := strconv.Quote(text)
	if strings.ContainsAny(text, `'"`) {
		return quoted
	}
	return "'" + quoted[1:len(quoted)-1] + "'"
}

func quoteAll(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = quote(text)
	}
	return strings.Join(quoted, ", ")
}

var braceEscaper = strings.NewReplacer(`\\`, `\\`, `\{`, `\x7b`, `\}`, `\x7d`)

// literalRegexp returns a regular expression without braces that matches a string.
func literalRegexp(text string) string { return braceEscaper.Replace(regexp.QuoteMeta(text)) }

// withoutRegexpBraces rewrites a regular expression without the braces that conditions and directives cannot have. It
// fails for syntax that only PCRE has, if braces remain, or if the result would fill half of a condition.
func withoutRegexpBraces(expr string) (string, bool) {
	re, err := syntax.Parse(expr, syntax.Perl)
	if err != nil {
		return "", false
	}
	if strings.ContainsAny(expr, "{}") {
		expr = braceEscaper.Replace(re.Simplify().String())
	}
	return expr, !strings.ContainsAny(expr, "{}") && len(expr) < resource.MaxConditionLength/2
}

// compare returns a condition on a placeholder with the operator ==, startsWith, endsWith or contains.
func compare(placeholder, operator, text string) string {
	if strings.ContainsAny(text, "{}") {
		return placeholder + ".matches(" + quote(withAnchors(operator, literalRegexp(text))) + ")"
	}
	if operator == "==" {
		return placeholder + " == " + quote(text)
	}
	return placeholder + "." + operator + "(" + quote(text) + ")"
}

// withAnchors adds the anchors to a regular expression that make it act like the given operator of [compare].
func withAnchors(operator, expr string) string {
	if operator == "==" || operator == "startsWith" {
		expr = "^" + expr
	}
	if operator == "==" || operator == "endsWith" {
		expr += "$"
	}
	return expr
}

// and joins the conditions that are not empty. A condition with || must be in parentheses, as [or] returns it.
func and(conditions ...string) string {
	return strings.Join(slices.DeleteFunc(slices.Clone(conditions), func(c string) bool { return c == "" }), " && ")
}

// or joins conditions as alternatives, in parentheses.
func or(conditions ...string) string {
	if len(conditions) == 1 {
		return conditions[0]
	}
	return "(" + strings.Join(conditions, " || ") + ")"
}

// not negates a condition, and adds parentheses where they are needed.
func not(condition string) string {
	if strings.HasPrefix(condition, "!") || strings.Contains(condition, " && ") ||
		strings.Contains(condition, " == ") ||
		strings.Contains(condition, " != ") || strings.Contains(condition, " in ") {
		return "!(" + condition + ")"
	}
	return "!" + condition
}
