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

// Difference is a field whose value differs between two resources.
type Difference struct {
	// Field is the JSON name of the field, or a path such as use[0].cache.ttl.
	Field string `json:"field"`
	// Old and New are the values as JSON. They are absent for fields that are large or secret.
	Old json.RawMessage `json:"old,omitempty"`
	New json.RawMessage `json:"new,omitempty"`
	// Lines is a unified diff, for a field that holds a file. It is empty if either version of the file is empty.
	// For clientCA and clientCRL, it lists what is removed and added.
	Lines string `json:"lines,omitempty"`
}

// Differences compares the fields of two resources of one kind, in their order, and then their projects. It omits the
// values of fields that are large or secret, but shows changed code as a diff.
func Differences(before, after Object) ([]Difference, error) {
	var diffs []Difference
	for _, f := range MustKind(before.Key().Kind).Fields {
		oldJSON, newJSON, err := f.encodeBoth(before, after)
		if err != nil {
			return nil, err
		}
		if bytes.Equal(oldJSON, newJSON) {
			continue
		}

		switch f.Name {
		case "use": // the steps are compared one by one
			diffs = append(diffs, stepDifferences(oldJSON, newJSON)...)
		case "split": // the weights are always shown in detail
			diffs = append(diffs, fieldDetails(f.Name, oldJSON, newJSON)...)
		default:
			diffs = append(diffs, f.describeChange(before, after, oldJSON, newJSON))
		}
	}
	return append(diffs, projectDifference(before, after)...), nil
}

// describeChange returns the difference for a field that has changed from oldJSON to newJSON. It leaves out values that
// are large or secret, but has a diff for a file.
func (f *Field) describeChange(before, after Object, oldJSON, newJSON []byte) Difference {
	_, isModule := after.(*Module)
	if !f.IsLargeOrSecret || (isModule && f.Name == "limits") { // a module's limits are only numbers
		return Difference{Field: f.Name, Old: oldJSON, New: newJSON}
	}

	d := Difference{Field: f.Name, Lines: clientTrustLines(f.Name, before, after)}
	oldFile, _ := f.Value(before).([]byte)
	newFile, _ := f.Value(after).([]byte)
	if !f.Secret && len(oldFile) > 0 && len(newFile) > 0 {
		d.Lines = codeDifference(oldFile, newFile)
	}
	return d
}

// encodeBoth returns the JSON of the field in two resources.
func (f *Field) encodeBoth(before, after Object) (oldJSON, newJSON []byte, err error) {
	if oldJSON, err = MarshalUnescaped(f.Value(before)); err == nil {
		newJSON, err = MarshalUnescaped(f.Value(after))
	}
	return oldJSON, newJSON, err
}

func projectDifference(before, after Object) []Difference {
	oldProject := before.Metadata().Project
	newProject := after.Metadata().Project
	if oldProject != newProject {
		return []Difference{{
			Field: "project",
			Old:   []byte(`"` + oldProject + `"`),
			New:   []byte(`"` + newProject + `"`),
		}}
	}
	return nil
}

// freeFormPath matches the parts of a list of steps that can contain anything, including passwords: Caddy directives
// and the options of modules.
var freeFormPath = regexp.MustCompile(`^use\[[0-9]+\]\.(caddy|options)\b`)

// stepDepth is how many levels of a step are compared separately: the policy, and its options.
const stepDepth = 2

// stepDifferences compares two lists of policies by step and option.
func stepDifferences(before, after json.RawMessage) []Difference {
	var oldSteps, newSteps []json.RawMessage
	if json.Unmarshal(before, &oldSteps) != nil || json.Unmarshal(after, &newSteps) != nil {
		return []Difference{{Field: "use"}}
	}

	var diffs []Difference
	eachChangedItem(oldSteps, newSteps, func(i int, a, b json.RawMessage) {
		diffs = append(diffs, memberDifferences(indexPath("use", i), a, b, stepDepth)...)
	})

	// Hide the values that may contain passwords.
	for i := range diffs {
		if freeFormPath.MatchString(diffs[i].Field) {
			diffs[i].Old = nil
			diffs[i].New = nil
		}
	}

	if diffs == nil { // only the order of options has changed
		return []Difference{{Field: "use"}}
	}
	return diffs
}

// eachChangedItem calls visit for each pair of items with the same index in two lists of objects. It skips the equal
// items at both ends, which may have moved. A missing item is passed as an empty object.
func eachChangedItem(before, after []json.RawMessage, visit func(i int, oldItem, newItem json.RawMessage)) {
	// Skip the equal items at the start, and then those at the end.
	firstChanged := 0
	bothHaveMore := func() bool { return len(before) > firstChanged && len(after) > firstChanged }
	for bothHaveMore() && bytes.Equal(before[firstChanged], after[firstChanged]) {
		firstChanged++
	}
	for bothHaveMore() && bytes.Equal(before[len(before)-1], after[len(after)-1]) {
		before = before[:len(before)-1]
		after = after[:len(after)-1]
	}

	for i := firstChanged; i < max(len(before), len(after)); i++ {
		oldItem := json.RawMessage("{}")
		newItem := json.RawMessage("{}")
		if i < len(before) {
			oldItem = before[i]
		}
		if i < len(after) {
			newItem = after[i]
		}
		visit(i, oldItem, newItem)
	}
}

// memberDifferences compares two values at a path such as use[0]. If both are objects, it compares their members, down
// to the given depth.
func memberDifferences(path string, before, after json.RawMessage, depth int) (diffs []Difference) {
	if bytes.Equal(before, after) {
		return nil
	}

	var oldMembers, newMembers map[string]json.RawMessage
	decodeObject := func(value json.RawMessage, members *map[string]json.RawMessage) bool {
		return json.Unmarshal(value, members) == nil && *members != nil
	}
	if depth == 0 || !decodeObject(before, &oldMembers) || !decodeObject(after, &newMembers) {
		return []Difference{{Field: path, Old: orNull(before), New: orNull(after)}}
	}

	names := maps.Clone(oldMembers)
	maps.Copy(names, newMembers)
	for _, name := range sortedKeys(names) {
		memberPath := path + memberSelector(name)
		// The policy "headers" can set a credential, so its options are compared in a way that masks credentials.
		if name == "headers" && depth == stepDepth {
			masked := maskedValueDifferences(memberPath, []string{name}, oldMembers[name], newMembers[name])
			diffs = append(diffs, masked...)
			continue
		}
		diffs = append(diffs, memberDifferences(memberPath, oldMembers[name], newMembers[name], depth-1)...)
	}
	return diffs
}

func orNull(value json.RawMessage) json.RawMessage {
	if value == nil {
		return json.RawMessage("null")
	}
	return value
}

// maxDiffLines is how many lines of a diff are shown.
const maxDiffLines = 200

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
	script, m := sourcemap.SplitInline(payload)
	if m != nil {
		if text, ok := m.OnlyEmbeddedSource(); ok {
			return []byte(text), script
		}
	}
	return script, script
}

// lineDifference returns the unified diff of two texts, without the header that names the files.
func lineDifference(before, after []byte) string {
	_, text, found := bytes.Cut(diff.Diff("", before, "", after), []byte("\n@@"))
	if !found {
		return ""
	}

	lines := strings.SplitAfter("@@"+string(text), "\n")
	if more := len(lines) - maxDiffLines; more > 0 {
		lines = append(lines[:maxDiffLines], fmt.Sprintf("… and %d more lines\n", more))
	}
	return strings.Join(lines, "")
}
