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
		if masked, path, ok := t.maskDifference(d); ok {
			diffs[i] = masked
			maskedPaths[path] = true
		}
	}

	// If a step has moved, its old value appears under another index. So also drop the old values of the fields that
	// overlap a masked one.
	for path := range maskedPaths {
		for i, d := range diffs {
			if !maskedPaths[d.Field] && overlapIgnoringIndexes(path, d.Field) {
				diffs[i].Old = nil
				diffs[i].Lines = ""
			}
		}
	}

	// Several differences within one masked value are now equal, so keep one.
	return slices.CompactFunc(diffs, func(a, b Difference) bool { return a.Field == b.Field && maskedPaths[a.Field] })
}

// maskDifference returns a replacement for d that shows the file's text at path as the new value, and no old one. ok is
// false if d reveals no value of a variable in this field.
func (t Template) maskDifference(d Difference) (masked Difference, path string, ok bool) {
	showsNewValue := d.New != nil || d.Lines != ""
	if !showsNewValue || !withinField(d.Field, t.Field) {
		return Difference{}, "", false
	}

	path, memberNames, written := t.writtenValueAt(d.Field)
	// The value is removed if it becomes null, or if the unified diff has no new lines.
	isRemoved := path == d.Field && (string(d.New) == "null" || strings.Contains(d.Lines, " +0,0 @@"))
	isMaskedAlready := isCredentialPath(memberNames)
	if isRemoved || isMaskedAlready || !strings.Contains(written, variablePrefix) {
		return Difference{}, "", false
	}

	masked = maskedDifference(path, memberNames, json.RawMessage("null"), json.RawMessage(written))
	masked.Old = nil
	return masked, path, true
}

// overlapIgnoringIndexes reports whether one path lies within the other when their list indexes are ignored.
func overlapIgnoringIndexes(a, b string) bool {
	a = listIndex.ReplaceAllString(a, "")
	b = listIndex.ReplaceAllString(b, "")
	return withinField(a, b) || withinField(b, a)
}

// writtenValueAt returns the JSON that the file has at a field such as use[0].when, or "" if it has nothing there. It
// stops early at an object or list whose structure depends on a variable, and returns all of that. shownPath is the
// path where it has stopped, and memberNames are the names in that path.
func (t Template) writtenValueAt(field string) (shownPath string, memberNames []string, written string) {
	shownPath = t.Field
	memberNames = []string{t.Field}
	value := gjson.ParseBytes(t.Value)

	for shownPath != field && value.Type == gjson.JSON && !hasVariableStructure(value) {
		var name string
		value, shownPath, name = childContaining(value, shownPath, field)
		memberNames = append(memberNames, name)
	}
	return shownPath, memberNames, value.Raw
}

// hasVariableStructure reports whether an object has a variable in the name of a member, or a list has one in an item
// that is a string.
func hasVariableStructure(container gjson.Result) bool {
	for key, item := range container.ForEach {
		text := key.Str
		if container.IsArray() {
			text = item.Str
		}
		if strings.Contains(text, variablePrefix) {
			return true
		}
	}
	return false
}

// childContaining returns the last member or item of a container at containerPath that contains field, with its path
// and, for a member, its name. The results are zero if there is none.
func childContaining(container gjson.Result, containerPath, field string) (child gjson.Result, path, name string) {
	for key, item := range container.ForEach {
		itemPath := containerPath + memberSelector(maskCredentialsIn(key.Str))
		if container.IsArray() {
			itemPath = indexPath(containerPath, int(key.Int()))
		}
		if withinField(field, itemPath) {
			child, path, name = item, itemPath, key.Str
		}
	}
	return child, path, name
}

// withinField reports whether a path such as use[0].when is equal to outer, or lies inside it.
func withinField(path, outer string) bool {
	rest, ok := strings.CutPrefix(path, outer)
	return ok && (rest == "" || rest[0] == '.' || rest[0] == '[')
}
