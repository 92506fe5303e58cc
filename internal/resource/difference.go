package resource

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/rogpeppe/go-internal/diff"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// Difference is a field that two resources do not have in common.
type Difference struct {
	// Field is its JSON name, or a path such as use[0].cache.ttl.
	Field string `json:"field"`
	// Old and New are its values as JSON; absent for fields that are large or secret.
	Old json.RawMessage `json:"old,omitempty"`
	New json.RawMessage `json:"new,omitempty"`
	// Lines are those that differ in a field that is a file, as diff -u writes them; not if it was empty, or is.
	Lines string `json:"lines,omitempty"`
}

// Differences compares the fields of two resources of one kind, in their order, and then their projects.
func Differences(before, after Object) ([]Difference, error) {
	var all []Difference
	for _, f := range MustKind(before.Key().Kind).Fields {
		a := f.Value(before)
		b := f.Value(after)
		was, is, err := f.encodeBoth(before, after)
		if err != nil {
			return nil, err
		}
		if bytes.Equal(was, is) {
			continue
		}
		if f.Name == "use" {
			all = append(all, useDifferences(was, is)...)
			continue
		}
		if f.Name == "split" { // no release has hidden it
			all = append(all, fieldDetails(f.Name, was, is)...)
			continue
		}
		d := Difference{Field: f.Name}
		if _, module := after.(*Module); !f.Quiet || (module && f.Name == "limits") { // which are only numbers
			d.Old = was
			d.New = is
		} else if text, file := a.([]byte); file && !f.Secret && len(text) > 0 && len(b.([]byte)) > 0 {
			d.Lines = codeDifference(text, b.([]byte))
		}
		all = append(all, d)
	}
	return append(all, projectDifference(before, after)...), nil
}

// encodeBoth returns the JSON of the field in two resources.
func (f *Field) encodeBoth(before, after Object) (was, is []byte, err error) {
	if was, err = PlainJSON(f.Value(before)); err == nil {
		is, err = PlainJSON(f.Value(after))
	}
	return was, is, err
}

func projectDifference(before, after Object) []Difference {
	if was, is := before.Metadata().Project, after.Metadata().Project; was != is {
		return []Difference{{Field: "project", Old: []byte(`"` + was + `"`), New: []byte(`"` + is + `"`)}}
	}
	return nil
}

// free are the parts of a list of policies that anything can be in, also passwords: directives of Caddy, and
// options of modules.
var free = regexp.MustCompile(`^use\[[0-9]+\]\.(caddy|options)\b`)

// stepDepth has steps compared by policy and by option.
const stepDepth = 2

// useDifferences compares two lists of policies by step and option.
func useDifferences(before, after json.RawMessage) []Difference {
	var was, is []json.RawMessage
	if json.Unmarshal(before, &was) != nil || json.Unmarshal(after, &is) != nil {
		return []Difference{{Field: "use"}}
	}
	var all []Difference
	eachChangedItem(was, is, func(i int, a, b json.RawMessage) {
		all = append(all, memberDifferences(index("use", i), a, b, stepDepth)...)
	})
	for i := range all {
		if free.MatchString(all[i].Field) {
			all[i].Old = nil
			all[i].New = nil
		}
	}
	if all == nil { // only the order of options
		return []Difference{{Field: "use"}}
	}
	return all
}

// eachChangedItem pairs the items of two lists of objects, without the equal ones at both ends, which may have moved.
// A missing item is an empty object.
func eachChangedItem(was, is []json.RawMessage, visit func(i int, a, b json.RawMessage)) {
	first := 0
	for len(was) > first && len(is) > first && bytes.Equal(was[first], is[first]) {
		first++
	}
	for len(was) > first && len(is) > first && bytes.Equal(was[len(was)-1], is[len(is)-1]) {
		was = was[:len(was)-1]
		is = is[:len(is)-1]
	}
	for i := first; i < max(len(was), len(is)); i++ {
		a := json.RawMessage("{}")
		b := json.RawMessage("{}")
		if i < len(was) {
			a = was[i]
		}
		if i < len(is) {
			b = is[i]
		}
		visit(i, a, b)
	}
}

// memberDifferences compares two values: by their members if both are objects, down to a depth.
func memberDifferences(at string, before, after json.RawMessage, depth int) (all []Difference) {
	if bytes.Equal(before, after) {
		return nil
	}
	var was, is map[string]json.RawMessage
	isObject := func(value json.RawMessage, members *map[string]json.RawMessage) bool {
		return json.Unmarshal(value, members) == nil && *members != nil
	}
	if depth == 0 || !isObject(before, &was) || !isObject(after, &is) {
		return []Difference{{Field: at, Old: orNull(before), New: orNull(after)}}
	}
	names := maps.Clone(was)
	maps.Copy(names, is)
	for _, name := range sorted(names) {
		if name == "headers" && depth == stepDepth { // this policy can set a credential
			all = append(all, valueDetails(at+selector(name), []string{name}, was[name], is[name])...)
			continue
		}
		all = append(all, memberDifferences(at+selector(name), was[name], is[name], depth-1)...)
	}
	return all
}

func orNull(value json.RawMessage) json.RawMessage {
	if value == nil {
		return json.RawMessage("null")
	}
	return value
}

// maxLines is how many lines of a difference are told.
const maxLines = 200

// codeDifference compares two payloads. For bundles it compares their sources, or if those are equal, the scripts
// without their source maps.
func codeDifference(before, after []byte) string {
	oldSource, oldScript := unbundle(before)
	newSource, newScript := unbundle(after)
	if lines := lineDifference(oldSource, newSource); lines != "" {
		return lines
	}
	return lineDifference(oldScript, newScript)
}

// unbundle returns the source that a payload was built from, and its script. Without an embedded source they are equal.
func unbundle(payload []byte) (source, script []byte) {
	script, m := sourcemap.Split(payload)
	if m != nil {
		if text, ok := m.Embedded(); ok {
			return []byte(text), script
		}
	}
	return script, script
}

// lineDifference compares two texts, as diff -u does, without the names of files.
func lineDifference(before, after []byte) string {
	_, text, found := bytes.Cut(diff.Diff("", before, "", after), []byte("\n@@"))
	if !found {
		return ""
	}
	all := strings.SplitAfter("@@"+string(text), "\n")
	if more := len(all) - maxLines; more > 0 {
		all = append(all[:maxLines], fmt.Sprintf("… and %d more lines\n", more))
	}
	return strings.Join(all, "")
}
