package kong

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// helperSource defines the function with which a generated module reads secrets. It throws for a missing secret,
// which would otherwise compare equal to a missing header.
const helperSource = `import { getSecret } from "dgate/secret";

function secret(name: string): string {
  const value = getSecret(name);
  if (value === null) throw new Error("missing secret " + name);
  return value;
}
`

// repairQuery is a statement that encodes the characters which would hide a parameter from the edits. Kong encodes the
// whole query again.
const repairQuery = `ctx.request().query = query.toString().replace(/^\?|;|%(?![0-9a-f]{2})/gi, encodeURIComponent);`

// addTransformerModule generates a TypeScript module that applies the edits of a request-transformer, and adds a step
// that runs it. Plugins with the same code share one module.
func (c *converter) addTransformerModule(p *plugin, result *conversion, edits []edit) {
	statements := c.compileEdits(p, result, p.ownerName(), edits)
	if statements == nil {
		return
	}
	if slices.ContainsFunc(edits, func(e edit) bool { return e.target == "querystring" }) {
		statements = slices.Insert(statements, 0, repairQuery)
	}
	source := transformerSource(statements)

	if c.moduleNamesBySource[source] == "" {
		m := &resource.Module{
			Name:      c.uniqueName("module", p.ownerName()+"-transformer"),
			Namespace: c.Namespace,
			Payload:   []byte(source),
			Type:      resource.TypeScript,
			Edition:   resource.Edition2026, // for the methods in editFormats
		}
		c.addResource(p.startLine, m)
		c.moduleNamesBySource[source] = m.Name
	}
	result.steps = append(
		result.steps, step{policy: "module", options: c.moduleNamesBySource[source], staysOnRoute: true},
	)
}

// ownerName returns the name of the entity that a plugin belongs to. The names of a generated module and its secrets
// begin with it, so that they do not collide with those that another file brings into the namespace.
func (p *plugin) ownerName() string {
	switch {
	case p.route != nil:
		return p.route.name
	case p.service != nil:
		return p.service.name
	case p.consumer != nil:
		return p.consumer.name
	}
	return "global"
}

// editFormats has the TypeScript statement for each action of an edit. The arguments of a format are the object to
// edit, the name, and the value or the new name.
var editFormats = map[string]string{
	"remove":  "%[1]s.del(%[2]s);",
	"rename":  "if (%[1]s.has(%[2]s)) { const all = %[1]s.values(%[2]s); %[1]s.del(%[2]s); %[1]s.del(%[3]s); for (const v of all) %[1]s.add(%[3]s, v); }",
	"replace": "if (%[1]s.has(%[2]s)) %[1]s.set(%[2]s, %[3]s);",
	"add":     "if (!%[1]s.has(%[2]s)) %[1]s.set(%[2]s, %[3]s);",
	"append":  "%[1]s.add(%[2]s, %[3]s);",
}

// compileEdits returns the TypeScript statements that apply edits, or nil if there are none. An edit whose template is
// not supported is left out, and added to result.blockers. The names of any secrets begin with owner.
func (c *converter) compileEdits(p *plugin, result *conversion, owner string, edits []edit) []string {
	var valueExprs, editStatements []string
	for _, e := range edits {
		target := "headers"
		if e.target == "querystring" {
			target = "query"
		}
		name := string(toJSON(e.name))

		// For a rename, the operand is the new name. For actions that write a value, it is the variable that holds the
		// value. Equal values share a variable.
		operand := string(toJSON(e.value.text))
		if e.action != "remove" && e.action != "rename" {
			code, ok := c.compileTemplate(owner, e)
			if !ok {
				result.blockers = append(result.blockers, c.report(
					Blocked, e.value.line, "%s: the Lua template for %.64s is too complex; rewrite it as a module",
					p.label, e.name,
				))
				continue
			}
			if !slices.Contains(valueExprs, code) {
				valueExprs = append(valueExprs, code)
			}
			operand = "value" + strconv.Itoa(slices.Index(valueExprs, code)+1)
		}
		editStatements = append(editStatements, fmt.Sprintf(editFormats[e.action], target, name, operand))
	}

	// Compute all values before the first edit, so that the templates see the request as it arrived.
	var declarations []string
	for i, code := range valueExprs {
		declarations = append(declarations, fmt.Sprintf("const value%d = %s;", i+1, code))
	}
	return append(declarations, editStatements...)
}

// transformerSource returns the source of a module whose requestModifier consists of the statements.
func transformerSource(statements []string) string {
	body := strings.Join(statements, "\n  ")
	source := "// Converted from Kong's request-transformer.\n"
	if strings.Contains(body, "secret(") {
		source += helperSource
	}

	usedParts := slices.DeleteFunc([]string{"headers", "query"}, func(part string) bool {
		return !strings.Contains(body, part+".")
	})
	return source + "\nexport const requestModifier: DGate.RequestModifier = (ctx) => {\n  const { " +
		strings.Join(usedParts, ", ") + " } = ctx.request();\n  " + body + "\n};\n"
}

var (
	luaToken = regexp.MustCompile(`'[^'\\]*'|"[^"\\]*"|[=~]=|\.\.|\w+|\S`)
	luaName  = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	// publicLiteral matches the strings of a secret template that are too generic to hide.
	publicLiteral = regexp.MustCompile(`^((Bearer|Basic|Token)( \w{0,3})?)?$`)
)

// luaCompiler compiles the expressions of a template to TypeScript. It knows headers, query_params, strings, nil,
// comparisons, and, or, not, concatenation, and the methods sub, lower and upper.
type luaCompiler struct {
	exprParser
	literal func(string) string // compiles a string
}

// compileTemplate returns a TypeScript expression for the value of an edit, in which $(…) encloses Lua. ok is false if
// the Lua is not supported. If the value is a secret, its strings are stored as secrets, whose names begin with owner.
func (c *converter) compileTemplate(owner string, e edit) (code string, ok bool) {
	l := &luaCompiler{literal: func(text string) string { return string(toJSON(text)) }}
	if code, ok = l.template(e.value.text); !ok || !e.isSecret() {
		return code, ok
	}

	if !strings.Contains(e.value.text, "$(") { // $( begins Lua here, not a reference
		c.rejectUnexpandedReference(e.value.line, "the value of "+e.name, e.value.expanded)
	}
	// The template compiles, so compile it again and store its strings as secrets, which are now certain to be used.
	l.literal = func(text string) string {
		if publicLiteral.MatchString(text) {
			return string(toJSON(text))
		}
		const noEnvVariable = ""
		secretName := c.ensureSecret(e.value.line, owner+"-"+strings.ToLower(e.name), text, noEnvVariable)
		return "secret(" + string(toJSON(secretName)) + ")"
	}
	return l.template(e.value.text)
}

// template compiles a text with $(…) expressions to a concatenation.
func (l *luaCompiler) template(text string) (code string, ok bool) {
	var parts []string
	for {
		before, rest, found := strings.Cut(text, "$(")
		if before != "" {
			parts = append(parts, l.literal(before))
		}
		if !found {
			return strings.Join(parts, " + "), !l.failed
		}

		l.rest = luaToken.FindAllString(rest, -1)
		positions := luaToken.FindAllStringIndex(rest, -1)
		expr := l.binary(0) // 0 is the lowest level of precedence
		l.expect(")")
		if l.failed || len(parts) > maxNesting {
			return "", false
		}

		parts = append(parts, "String(("+expr+`) || "")`) // nil and false are empty
		// Continue after the last token that was consumed, which is the closing parenthesis.
		numConsumed := len(positions) - len(l.rest)
		endOfLastToken := positions[numConsumed-1][1]
		text = rest[endOfLastToken:]
	}
}

// luaOperator pairs an operator of Lua with that of TypeScript.
type luaOperator struct{ lua, typeScript string }

// luaOperators has the operators in levels of ascending precedence.
var luaOperators = [][]luaOperator{{{"or", "||"}}, {{"and", "&&"}}, {{"==", "==="}, {"~=", "!=="}}, {{"..", "+"}}}

// acceptOperator consumes the next token if it is an operator of the given level, and returns its TypeScript form.
func (l *luaCompiler) acceptOperator(level int) (operator string, ok bool) {
	for _, op := range luaOperators[level] {
		if l.accept(op.lua) {
			return op.typeScript, true
		}
	}
	return "", false
}

// binary compiles an expression whose operators have at least the given level in luaOperators.
func (l *luaCompiler) binary(level int) string {
	if level == len(luaOperators) {
		return l.operand()
	}

	code := l.binary(level + 1)
	for {
		operator, ok := l.acceptOperator(level)
		if !ok {
			return code
		}
		right := l.binary(level + 1)
		switch {
		case operator == "+": // like Lua, these throw for nil
			code += "!.concat(" + right + "!.toString())"
		case operator == "&&" && right == `""`: // "" is truthy in Lua, but falsy in TypeScript
			l.failed = true
		default:
			code += " " + operator + " " + right
		}
	}
}

// operand compiles a value with its method calls, or its negation.
func (l *luaCompiler) operand() (code string) {
	defer l.enterNesting()()
	switch first := l.next(); {
	case l.failed:
		return ""
	case first == "not":
		return "!" + l.operand()
	case first == "nil":
		return "null"
	case first == "(":
		code = "(" + l.binary(0) + ")"
		l.expect(")")
	case isLuaString(first):
		code = l.literal(first[1 : len(first)-1])
	case first == "headers":
		name := strings.ReplaceAll(l.field(), "_", "-")
		code = "headers.get(" + string(toJSON(name)) + ")"
		if strings.EqualFold(name, "Host") {
			code = "ctx.request().host"
		}
	case first == "query_params":
		// query.get would skip a value that contains a semicolon.
		code = "new URLSearchParams(query.toString()).get(" + string(toJSON(l.field())) + ")"
	default:
		l.failed = true
	}

	for l.accept(":") {
		code += "!" + l.method() // TypeScript's non-null assertion
	}
	return code
}

func isLuaString(token string) bool { return len(token) > 1 && (token[0] == '"' || token[0] == '\'') }

// field parses .name or ["name"].
func (l *luaCompiler) field() string {
	if l.accept(".") {
		name := l.next()
		l.failed = l.failed || !luaName.MatchString(name)
		return name
	}

	l.expect("[")
	name := l.next()
	l.expect("]")
	if l.failed || !isLuaString(name) {
		l.failed = true
		return ""
	}
	return name[1 : len(name)-1]
}

// method compiles a call such as sub(1, 2), after the colon.
func (l *luaCompiler) method() (code string) {
	name := l.next()
	l.expect("(")
	position := func() int {
		n, err := strconv.Atoi(l.next())
		l.failed = l.failed || err != nil || n < 1
		return n
	}

	switch name {
	case "lower":
		code = ".toLowerCase()"
	case "upper":
		code = ".toUpperCase()"
	case "sub":
		code = ".slice(" + strconv.Itoa(position()-1) // Lua counts from 1
		if l.accept(",") {
			code += ", " + strconv.Itoa(position())
		}
		code += ")"
	default:
		l.failed = true
	}
	l.expect(")")
	return code
}
