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

// stepToken matches, in the converter's compact JSON, an unquoted {env.NAME}, which YAML reads as a mapping; a
// string; or a bracket.
var stepToken = regexp.MustCompile(`\{"env\.([^"\\{}]*)":null\}|"(?:[^"\\]|\\.)*"|[\[\]{}]`)

// expandJSON expands the allowed variables in steps, data or a list. Everything else keeps its order and spelling.
func (l *loader) expandJSON(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	var out, open []byte // open has the brackets around the token
	end := 0
	for _, at := range stepToken.FindAllIndex(value, -1) {
		out = append(out, value[end:at[0]]...)
		token := value[at[0]:at[1]]
		end = at[1]
		name, isList := strings.CutSuffix(variableName(token), listSuffix)
		isKey := bytes.HasPrefix(value[end:], []byte(":"))
		isWeight := f.Name == "split" && string(open) == "[{" && bytes.HasSuffix(out, []byte(`"weight":`))
		var err error
		switch {
		case isWeight && name != "":
			token, err = l.expandScalar(&resource.Field{Name: "weight", Type: "int"}, token)
		case string(token) == "{", string(token) == "[":
			open = append(open, token[0])
		case len(token) == 1:
			open, out = open[:len(open)-1], bytes.TrimSuffix(out, []byte(",")) // An empty list may have come last.
		case isList && !isKey && l.allowsVariable(name):
			token, err = l.itemsOf(f, name, token[0] == '{' || f.Type == "ints")
			if !bytes.HasSuffix(open, []byte("[")) {
				token = fmt.Appendf(nil, "[%s]", token)
			} else if len(token) == 0 && value[end] == ',' {
				end++
			}
		default:
			inStep := (f.Name == useField && string(open) == "[{") || (f.Name == "split" && string(open) == "[{[{")
			token, err = l.fillToken(f, token, inStep && bytes.HasSuffix(out, []byte(`"when":`)))
		}
		if err != nil {
			return nil, err
		}
		out = append(out, token...)
	}
	return append(out, value[end:]...), nil
}

// fillToken expands a string, or a variable without quotes, whose value decides its type.
func (l *loader) fillToken(f *resource.Field, token json.RawMessage, condition bool) (json.RawMessage, error) {
	if name := variableName(token); token[0] == '{' || (name != "" && f.Type == "ints") {
		text, err := l.resolvePlaceholder(f, "env", name)
		switch {
		case condition:
			return jsonOf(text), err
		case f.Name == useField, f.Name == "split": // Modules get JSON in a variable as text, and may parse it.
			return literal(text), err
		case !l.allowsVariable(name):
			return token, err
		case json.Valid([]byte(text)):
			return jsonOf(json.RawMessage(text)), err
		}
		return jsonOf(text), err
	}
	var text string
	if !variablePattern.Match(token) || json.Unmarshal(token, &text) != nil {
		return token, nil
	}
	fill := l.expandString
	if condition && variablePattern.FindString(text) != text {
		fill = l.fillCondition
	}
	filled, err := fill(f, text)
	if filled == text {
		return token, err
	}
	return jsonOf(filled), err
}

// literal returns a value as a number, a boolean or a string. The syntax is valid in JSON and in CEL.
func literal(value string) json.RawMessage {
	if isNumber(value) || value == "true" || value == "false" {
		return json.RawMessage(value)
	}
	return jsonOf(value)
}

// conditionToken matches a CEL string, or a variable outside of one.
var conditionToken = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|` + variablePattern.String())

var celEscaper = strings.NewReplacer(`\`, `\\`, `"`, `\"`, `'`, `\'`, "\n", `\n`, "\r", `\r`)

// fillCondition expands variables in a CEL expression as values, never as code.
func (l *loader) fillCondition(f *resource.Field, expression string) (filled string, err error) {
	filled = conditionToken.ReplaceAllStringFunc(expression, func(token string) string {
		return variablePattern.ReplaceAllStringFunc(token, func(found string) string {
			value, failure := l.expandString(f, found)
			err = cmp.Or(err, failure)
			if found == token && value != found {
				return string(literal(value))
			}
			return celEscaper.Replace(value)
		})
	})
	return filled, err
}
