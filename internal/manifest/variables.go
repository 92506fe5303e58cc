package manifest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// listSuffix follows the name of a variable that holds a list, as in {env.ORIGINS...}.
const listSuffix = "..."

// wholeVariable matches a JSON value that is one variable. Without quotes, YAML has read it as a mapping.
var wholeVariable = regexp.MustCompile(`^(?:"\{env\.([^"\\{}]*)\}"|\{"env\.([^"\\{}]*)":null\})$`)

// variableName returns the name, with any [listSuffix], of the variable that makes up a JSON value, or "".
func variableName(value []byte) string {
	if match := wholeVariable.FindSubmatch(value); match != nil {
		return string(match[1]) + string(match[2])
	}
	return ""
}

// stringOrVariableToJSON is like [converter.stringToJSON], but also accepts a variable without quotes.
func (c *converter) stringOrVariableToJSON(f *resource.Field, node *yaml.Node) (json.RawMessage, error) {
	if resolveAlias(node).Kind == yaml.MappingNode {
		if data, err := c.toJSON(node); err == nil && variableName(data) != "" {
			return mustMarshalJSON("{env." + variableName(data) + "}"), nil
		}
	}
	return c.stringToJSON(f, node)
}

// WithPublicValues returns a reader for which any field except a secret may use values, which are from the named file.
// They take precedence over [Reader.LookupEnv], so that the file cannot make another value readable by listing its
// name.
func (r Reader) WithPublicValues(file string, values map[string]string) Reader {
	lookupOther := r.LookupEnv
	r.LookupEnv = func(name string) (string, bool) {
		if value, ok := values[name]; ok {
			return value, true
		}
		return lookupOther(name)
	}

	r.UnrestrictedEnvNames = slices.Concat(r.UnrestrictedEnvNames, slices.Collect(maps.Keys(values)))
	r.publicFile = file
	r.publicValues = values
	return r
}

// allowsVariable reports whether a variable is one of [Reader.UnrestrictedEnvNames].
func (l *loader) allowsVariable(name string) bool {
	return slices.Contains(l.reader.UnrestrictedEnvNames, strings.TrimSuffix(name, listSuffix))
}

// expandScalar expands a field with one value, and reads the result as if it were written in the file.
func (l *loader) expandScalar(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	text, _ := (&member{value: value}).stringValue()
	if name := variableName(value); name != "" {
		text = "{env." + name + "}"
	}

	expanded, err := l.expandString(f, text)
	if err != nil || expanded == text {
		return value, err // unchanged, so it keeps its own spelling
	}
	return l.converter.fieldToJSON(f, &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: expanded})
}

// expandList expands a field with a list. A variable may stand for the whole list.
func (l *loader) expandList(f *resource.Field, value json.RawMessage) (json.RawMessage, error) {
	if name := strings.TrimSuffix(variableName(value), listSuffix); name != "" {
		if !l.allowsVariable(name) && !l.reader.isUpload {
			return nil, l.refuseVariable(name)
		}
		value = mustMarshalJSON("{env." + name + listSuffix + "}")
	}
	return l.expandJSON(f, value)
}

// listVariableItems returns the items of a variable that holds a JSON array, or comma-separated values. The result is
// JSON without the brackets. If typed is set, comma-separated values may become numbers and booleans. Otherwise they
// are all strings.
func (l *loader) listVariableItems(f *resource.Field, name string, typed bool) ([]byte, error) {
	value, err := l.resolvePlaceholder(f, "env", name)
	if err != nil {
		return nil, err
	}

	errMalformed := fmt.Errorf(`the variable %s must be a list without empty items, such as a,b or ["a","b"]`, name)
	if strings.HasPrefix(strings.TrimSpace(value), "[") {
		var array bytes.Buffer
		if json.Compact(&array, []byte(value)) != nil {
			return nil, errMalformed
		}
		return array.Bytes()[1 : array.Len()-1], nil
	}

	var items [][]byte
	for item := range strings.SplitSeq(value, ",") {
		item = strings.TrimSpace(item)
		switch {
		case item == "":
			return nil, errMalformed
		case typed:
			items = append(items, typedScalar(item))
		default:
			items = append(items, mustMarshalJSON(item))
		}
	}
	return bytes.Join(items, []byte(",")), nil
}

// refuseVariable returns the error for a variable that a readable field may not use.
func (l *loader) refuseVariable(name string) error {
	if l.reader.publicFile == "" {
		return l.errNotAllowed(name)
	}
	return fmt.Errorf(
		"%s is not in %s; add it there, or allow a value from elsewhere with --env %[1]s", name, l.reader.publicFile,
	)
}

// errNotAllowed says why a variable is not expanded, and what would expand it.
func (l *loader) errNotAllowed(name string) error {
	// To allow a variable does not help if it has no value.
	if _, isSet := l.reader.LookupEnv(name); !isSet && l.reader.AdviceForUnset != nil {
		if advice := l.reader.AdviceForUnset(name); advice != "" {
			return fmt.Errorf("{env.%s} has no value; %s", name, advice)
		}
	}

	return fmt.Errorf(
		"{env.%s} is not expanded in non-secret fields unless %[1]s is allowed: "+
			"with the env option in the Caddyfile, or with dgate-cli --env %[1]s", name,
	)
}

// warnOfUnexpandedVariable records a warning that a variable in free text is not expanded. It ignores the field "use",
// because the server reports the variables in steps.
func (l *loader) warnOfUnexpandedVariable(f *resource.Field, name string) {
	if f.Name == useField {
		return
	}
	reason := l.errNotAllowed(name)
	if l.reader.isUpload {
		reason = fmt.Errorf("{env.%s} is not expanded: %w", name, errUploaded)
	}
	l.unexpanded.Add(lint.VariableAsText, f.Name, "%s: %v", f.Name, reason)
}

// withoutVariables removes the fields that cannot be decoded while their variables have no values. It returns the
// remaining fields, and the removed ones as a sequence of JSON objects.
func withoutVariables(kind *resource.Kind, fields []member) (_ []member, removed []byte) {
	fields = slices.DeleteFunc(fields, func(m member) bool {
		f, known := kind.FieldByName(m.name)
		if !known || f.Type == "string" || f.Type == "json" {
			return false
		}

		isListOfStrings := f.Type == "strings" && m.value[0] == '['
		if isListOfStrings || !envPlaceholderStart.Match(m.value) {
			return false
		}
		removed = append(removed, encodeObject([]member{m})...)
		return true
	})
	return fields, removed
}
