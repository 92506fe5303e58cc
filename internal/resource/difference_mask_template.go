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

// MaskVariableValues returns the differences, with the text of the file in place of values that came from variables,
// which may be credentials. It omits the old values of those fields for the same reason.
func (t Template) MaskVariableValues(differences []Difference) []Difference {
	diffs := slices.Clone(differences)
	maskedPaths := map[string]bool{}
	for i, d := range diffs {
		showsNewValue := d.New != nil || d.Lines != ""
		// The value is removed if it becomes null, or if the unified diff has no new lines.
		removed := string(d.New) == "null" || strings.Contains(d.Lines, " +0,0 @@")
		if !showsNewValue || !withinField(d.Field, t.Field) {
			continue
		}

		shownPath, memberNames, written := t.writtenValueAt(d.Field)
		// Leave alone what was removed, what is masked already, and what has no variable.
		if (removed && shownPath == d.Field) || isCredentialPath(memberNames) ||
			!strings.Contains(written, variablePrefix) {
			continue
		}

		// Show the file's text as the new value, with no old one.
		diffs[i] = maskedDifference(shownPath, memberNames, json.RawMessage("null"), json.RawMessage(written))
		diffs[i].Old = nil
		maskedPaths[shownPath] = true
	}

	// If a step has moved, its old value appears under another index. So also drop the old values of the fields that
	// overlap a masked one when list indexes are ignored.
	for shownPath := range maskedPaths {
		for i, d := range diffs {
			maskedPath := listIndex.ReplaceAllString(shownPath, "")
			otherPath := listIndex.ReplaceAllString(d.Field, "")
			if !maskedPaths[d.Field] && (withinField(maskedPath, otherPath) || withinField(otherPath, maskedPath)) {
				diffs[i].Old = nil
				diffs[i].Lines = ""
			}
		}
	}

	// Several differences within one masked value are now equal, so keep one.
	return slices.CompactFunc(diffs, func(a, b Difference) bool { return a.Field == b.Field && maskedPaths[a.Field] })
}

// writtenValueAt returns the JSON that the file has at a field such as use[0].when, or "" if it has nothing there. It
// stops early at an object or list whose structure depends on a variable, and returns all of that. shownPath is the
// path where it has stopped, and memberNames are the names in that path.
func (t Template) writtenValueAt(field string) (shownPath string, memberNames []string, written string) {
	shownPath = t.Field
	memberNames = []string{t.Field}
	value := gjson.ParseBytes(t.Value)

	// Descend one level in each round, into the member or item that contains the field.
	for shownPath != field && value.Type == gjson.JSON {
		var next gjson.Result
		var nextPath, nextName string
		for key, item := range value.ForEach {
			itemPath := shownPath + memberSelector(maskCredentialsIn(key.Str))
			structuralText := key.Str // a member's name, or a list item that is a string
			if value.IsArray() {
				itemPath = indexPath(shownPath, int(key.Int()))
				structuralText = item.Str
			}

			if strings.Contains(structuralText, variablePrefix) {
				return shownPath, memberNames, value.Raw
			}
			if withinField(field, itemPath) {
				next = item
				nextPath = itemPath
				nextName = key.Str
			}
		}

		value = next
		shownPath = nextPath
		memberNames = append(memberNames, nextName)
	}
	return shownPath, memberNames, value.Raw
}

// withinField reports whether a path such as use[0].when is equal to outer, or lies inside it.
func withinField(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}
