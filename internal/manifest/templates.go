package manifest

import (
	"bytes"
	"encoding/json"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var (
	// variableUse matches a variable in JSON. YAML reads an unquoted {env.NAME} as a mapping, which becomes
	// {"env.NAME":null}. One of the groups is the name.
	variableUse = regexp.MustCompile(`\{"env\.([^"\\{}]*)":null\}|\{env\.([^{}]*)\}`)
	// plainValue matches booleans, numbers and durations. More digits could be a credential.
	plainValue = regexp.MustCompile(`^(true|false|-?[\d.]{1,15}|([\d.]+([num]?s|[mhd]))+)$`)
	// urlTail matches a URL in JSON. Its group is the path and the query.
	urlTail = regexp.MustCompile(`://[^/?"]*([/?][^"]+)`)
)

// recordUnexpandedValue records a field as it is written in the file, if its variables may have put a credential into
// it. Plans then show that instead of the expanded value. Only URLs and fields of the type json are recorded.
func (l *loader) recordUnexpandedValue(f *resource.Field, written, expanded json.RawMessage) {
	if !mayHaveGainedCredential(f, written, expanded) {
		return
	}
	value := variableUse.ReplaceAllFunc(written, l.displayVariable)
	l.templates = append(l.templates, resource.Template{Field: f.Name, Value: value})
}

// mayHaveGainedCredential reports whether expanding the variables of a URL or JSON field may have added a credential.
func mayHaveGainedCredential(f *resource.Field, written, expanded json.RawMessage) bool {
	if bytes.Equal(written, expanded) {
		return false
	}
	if f.Name != "urls" {
		return f.Type == "json"
	}

	// A URL needs hiding only if a variable has supplied some of its path or query.
	cameFromVariable := func(match [][]byte) bool { return !bytes.Contains(written, match[1]) }
	return slices.ContainsFunc(urlTail.FindAllSubmatch(expanded, -1), cameFromVariable)
}

// displayVariable returns what a plan shows for a match of variableUse: the variable's value if that cannot be a
// credential, and otherwise its placeholder.
func (l *loader) displayVariable(use []byte) []byte {
	name := string(variableUse.ReplaceAll(use, []byte("$1$2")))
	text, _ := l.reader.LookupEnv(name)
	if !l.allowsVariable(name) || !plainValue.MatchString(text) {
		text = "{env." + name + "}"
	}
	if unquoted := use[1] == '"'; unquoted { // the form {"env.NAME":null}
		return typedScalar(text)
	}
	return []byte(text)
}
