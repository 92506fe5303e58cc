package resource

import (
	"encoding/json"
	"regexp"
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// Template is a field as a resource file has it, before its variables are expanded.
type Template struct {
	Field string
	Value json.RawMessage
}

const variablePrefix = "{env."

var listIndex = regexp.MustCompile(`\[\d+\]`)

// Mask returns the differences with the file's text in place of values from variables. It omits the old values of
// those, which were probably credentials too.
func (t Template) Mask(differences []Difference) []Difference {
	all := slices.Clone(differences)
	masked := map[string]bool{}
	for i, d := range all {
		shown := d.New != nil || d.Lines != ""
		removed := string(d.New) == "null" || strings.Contains(d.Lines, " +0,0 @@")
		if !shown || !withinField(d.Field, t.Field) {
			continue
		}
		at, path, written := t.find(d.Field)
		if (removed && at == d.Field) || credentialPath(path) || !strings.Contains(written, variablePrefix) {
			continue
		}
		all[i] = maskedDifference(at, path, orNull(nil), json.RawMessage(written))
		all[i].Old = nil
		masked[at] = true
	}
	// If a step has moved, its old value appears under another index.
	for at := range masked {
		for i, d := range all {
			a := listIndex.ReplaceAllString(at, "")
			b := listIndex.ReplaceAllString(d.Field, "")
			if !masked[d.Field] && (withinField(a, b) || withinField(b, a)) {
				all[i].Old = nil
				all[i].Lines = ""
			}
		}
	}
	return slices.CompactFunc(all, func(a, b Difference) bool { return a.Field == b.Field && masked[a.Field] })
}

// find returns the JSON at a path such as use[0].when, or "". It stops early at a value whose structure depends on a
// variable. path has the names of the members in at.
func (t Template) find(field string) (at string, path []string, written string) {
	at = t.Field
	path = []string{t.Field}
	value := gjson.ParseBytes(t.Value)
	for at != field && value.Type == gjson.JSON {
		var next gjson.Result
		var nextAt, name string
		for key, item := range value.ForEach {
			label := at + selector(maskText(key.Str))
			decisive := key.Str
			if value.IsArray() {
				label = index(at, int(key.Int()))
				decisive = item.Str
			}
			if strings.Contains(decisive, variablePrefix) {
				return at, path, value.Raw
			}
			if withinField(field, label) {
				next = item
				nextAt = label
				name = key.Str
			}
		}
		value, at, path = next, nextAt, append(path, name)
	}
	return at, path, value.Raw
}

// withinField reports whether a path such as use[0].when is equal to another, or leads into it.
func withinField(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}
