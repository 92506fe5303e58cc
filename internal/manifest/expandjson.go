package manifest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const useField = "use"

// stepToken matches the tokens in the converter's compact JSON that [loader.expandJSON] needs: an unquoted {env.NAME},
// which YAML reads as a mapping; a string; or a bracket.
var stepToken = regexp.MustCompile(`\{"env\.([^"\\{}]*)":null\}|"(?:[^"\\]|\\.)*"|[\[\]{}]`)

// expandJSON expands the allowed variables, such as {env.NAME}, in value, which is the compact JSON of the field f.
// That field holds steps, data or a list. Everything else keeps its order and spelling.
func (l *loader) expandJSON(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	var out []byte
	var brackets []byte // the opening brackets around the current token
	consumed := 0       // how much of value has been consumed
	for _, bounds := range stepToken.FindAllIndex(value, -1) {
		out = append(out, value[consumed:bounds[0]]...)
		token := value[bounds[0]:bounds[1]]
		consumed = bounds[1]

		// name is "" unless the whole token is a variable. A list variable is written as {env.NAME...}.
		name, isList := strings.CutSuffix(variableName(token), listSuffix)
		isKey := bytes.HasPrefix(value[consumed:], []byte(":"))

		var err error
		switch {
		case name != "" && isWeightAt(f, brackets, out):
			token, err = l.expandScalar(&resource.Field{Name: "weight", Type: "int"}, token)
		case string(token) == "{", string(token) == "[":
			brackets = append(brackets, token[0])
		case len(token) == 1: // a closing bracket
			brackets = brackets[:len(brackets)-1]
			out = bytes.TrimSuffix(out, []byte(",")) // the last item may have expanded to nothing
		case isList && !isKey && l.allowsVariable(name):
			// Within a list, the variable's items are spliced in. Elsewhere, they form a list of their own. If the
			// variable has no quotes, so that its token begins with a brace, its items get the types that they look
			// like.
			inferTypes := token[0] == '{' || f.Type == "ints"
			token, err = l.listVariableItems(f, name, inferTypes)
			if !bytes.HasSuffix(brackets, []byte("[")) {
				token = fmt.Appendf(nil, "[%s]", token)
			} else if len(token) == 0 && value[consumed] == ',' {
				consumed++ // drops the comma after an empty list
			}
		default:
			token, err = l.expandToken(f, token, isConditionAt(f, brackets, out))
		}

		if err != nil {
			return nil, err
		}
		out = append(out, token...)
	}
	return append(out, value[consumed:]...), nil
}

// isWeightAt reports whether a token of the field f is the weight of an entry of a split. brackets are the open
// brackets around the token, where "[{" means inside an item of a list. before is the compact JSON that precedes the
// token, and so ends with its key.
func isWeightAt(f *resource.Field, brackets, before []byte) bool {
	return f.Name == "split" && string(brackets) == "[{" && bytes.HasSuffix(before, []byte(`"weight":`))
}

// isConditionAt is like isWeightAt for the "when" of a step.
func isConditionAt(f *resource.Field, brackets, before []byte) bool {
	inStep := f.Name == useField && string(brackets) == "[{"
	inStepOfSplit := f.Name == "split" && string(brackets) == "[{[{" // in the "use" list of an entry
	return (inStep || inStepOfSplit) && bytes.HasSuffix(before, []byte(`"when":`))
}

// expandToken expands the variables in one token of the field f. The token is a string, or a variable without quotes,
// whose value then decides its type. isCondition is set for the value of a step's "when".
func (l *loader) expandToken(f *resource.Field, token json.RawMessage, isCondition bool) (json.RawMessage, error) {
	// YAML has read a variable without quotes as a mapping, so its token starts with a brace.
	name := variableName(token)
	isUnquoted := token[0] == '{'
	if isUnquoted || (name != "" && f.Type == "ints") {
		return l.expandTypedVariable(f, token, name, isCondition)
	}

	var text string
	if !variablePattern.Match(token) || json.Unmarshal(token, &text) != nil {
		return token, nil
	}

	// If a condition is nothing but one variable, the variable's value is its code. In any other condition, variables
	// become literals.
	expand := l.expandString
	if isCondition && variablePattern.FindString(text) != text {
		expand = l.expandCondition
	}
	expanded, err := expand(f, text)
	if expanded == text {
		return token, err
	}
	return mustMarshalJSON(expanded), err
}

// expandTypedVariable is expandToken for a token that is only the variable name, and whose value decides its type.
func (l *loader) expandTypedVariable(
	f *resource.Field, token json.RawMessage, name string, isCondition bool,
) (json.RawMessage, error) {
	text, err := l.resolvePlaceholder(f, "env", name)
	switch {
	case isCondition: // the value is the condition's code
		return mustMarshalJSON(text), err
	case f.Name == useField, f.Name == "split":
		// In a step, a value that is a JSON object or array stays a string, which a module may parse.
		return typedScalar(text), err
	case !l.allowsVariable(name): // left as it is written
		return token, err
	case json.Valid([]byte(text)):
		return mustMarshalJSON(json.RawMessage(text)), err
	}
	return mustMarshalJSON(text), err
}

// typedScalar returns a value as a number, a boolean or a string, whichever it looks like. The syntax is valid in JSON
// and in CEL.
func typedScalar(value string) json.RawMessage {
	if isJSONNumber(value) || value == "true" || value == "false" {
		return json.RawMessage(value)
	}
	return mustMarshalJSON(value)
}

// conditionToken matches a CEL string, or a variable outside of one.
var conditionToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|` + variablePattern.String())

var celEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`, "\n", `\n`, "\r", `\r`)

// expandCondition expands variables in a CEL expression as values, never as code.
func (l *loader) expandCondition(f *resource.Field, expression string) (expanded string, err error) {
	expanded = conditionToken.ReplaceAllStringFunc(expression, func(token string) string {
		return variablePattern.ReplaceAllStringFunc(token, func(variable string) string {
			value, expandErr := l.expandString(f, variable)
			err = cmp.Or(err, expandErr)

			// A variable outside a string becomes a literal. Inside one, its value is escaped.
			if variable == token && value != variable {
				return string(typedScalar(value))
			}
			return celEscaper.Replace(value)
		})
	})
	return expanded, err
}
