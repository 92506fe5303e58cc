package resource

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Comparer is [Differences] or [DetailedDifferences].
type Comparer func(before, after Object) ([]Difference, error)

// maxDetailBytes is the size in bytes of the largest value that [DetailedDifferences] shows.
const maxDetailBytes = 16 << 10

// DetailedDifferences is like [Differences], but shows more, for a review: what changes within JSON fields, and the
// code of a new module. Anything that may be a credential is replaced with [Redacted].
func DetailedDifferences(before, after Object) ([]Difference, error) {
	var diffs []Difference
	for _, f := range MustKind(before.Key().Kind).Fields {
		oldJSON, newJSON, err := f.encodeBoth(before, after)
		switch {
		case err != nil:
			return nil, err
		case bytes.Equal(oldJSON, newJSON): // unchanged
		case f.Type == "bytes" && !f.Secret:
			lines := codeDifference(f.Value(before).([]byte), f.Value(after).([]byte))
			diffs = append(diffs, Difference{Field: f.Name, Lines: lines})
		case f.IsLargeOrSecret && f.Type != "json", f.Name == "hash": // large or secret, so its value is not shown
			diffs = append(diffs, Difference{Field: f.Name, Lines: clientTrustLines(f.Name, before, after)})
		default:
			diffs = append(diffs, fieldDetails(f.Name, oldJSON, newJSON)...)
		}
	}
	return append(diffs, projectDifference(before, after)...), nil
}

// fieldDetails compares two different values of a JSON field, and limits the number of differences.
func fieldDetails(name string, before, after json.RawMessage) []Difference {
	diffs := maskedValueDifferences(name, []string{name}, before, after)
	if diffs == nil { // only the order of members has changed
		return []Difference{{Field: name}}
	}
	if more := len(diffs) - maxDiffLines; more > 0 {
		diffs = append(
			diffs[:maxDiffLines],
			Difference{Field: name, Lines: fmt.Sprintf("… and %d more changes\n", more)},
		)
	}
	return diffs
}

// maskedValueDifferences compares objects by member, and lists of objects by item. shownPath is the path of the values
// as users see it, and memberNames are the names in that path, which decide what is masked.
func maskedValueDifferences(
	shownPath string, memberNames []string, before, after json.RawMessage,
) (diffs []Difference) {
	before = orNull(before)
	after = orNull(after)
	if bytes.Equal(before, after) {
		return nil
	}

	var oldMembers, newMembers map[string]json.RawMessage
	bothObjects := json.Unmarshal(before, &oldMembers) == nil && json.Unmarshal(after, &newMembers) == nil
	if bothObjects && oldMembers != nil && newMembers != nil {
		return maskedMemberDifferences(shownPath, memberNames, oldMembers, newMembers)
	}

	oldItems, wasList := objectList(before)
	newItems, isList := objectList(after)
	if wasList && isList {
		eachChangedItem(oldItems, newItems, func(i int, a, b json.RawMessage) {
			diffs = append(diffs, maskedValueDifferences(indexPath(shownPath, i), memberNames, a, b)...)
		})
		if diffs != nil {
			return diffs
		}
	}

	// Scalars and other lists are compared as a whole.
	return []Difference{maskedDifference(shownPath, memberNames, before, after)}
}

// maskedMemberDifferences is [maskedValueDifferences] for the members of two objects.
func maskedMemberDifferences(
	shownPath string, memberNames []string, before, after map[string]json.RawMessage,
) (diffs []Difference) {
	names := maps.Clone(before)
	maps.Copy(names, after)
	for _, name := range sortedKeys(names) {
		label := shownPath + memberSelector(maskCredentialsIn(name))
		if isCredentialPath(memberNames) { // the member names themselves may be keys
			label = shownPath + memberSelector(Redacted)
		}
		childNames := append(slices.Clip(memberNames), name)
		diffs = append(diffs, maskedValueDifferences(label, childNames, before[name], after[name])...)
	}
	return diffs
}

// objectList decodes null, or a list that has only objects.
func objectList(value json.RawMessage) (items []json.RawMessage, ok bool) {
	ok = json.Unmarshal(value, &items) == nil
	return items, ok && !slices.ContainsFunc(items, func(item json.RawMessage) bool { return item[0] != '{' })
}

// maskedDifference compares two values as a whole, or by line if they are text with several lines.
func maskedDifference(shownPath string, memberNames []string, before, after json.RawMessage) Difference {
	before = maskJSON(memberNames, before)
	after = maskJSON(memberNames, after)

	var oldText, newText string
	bothStrings := json.Unmarshal(before, &oldText) == nil && json.Unmarshal(after, &newText) == nil
	if bothStrings && strings.Contains(oldText+newText, "\n") {
		return Difference{Field: shownPath, Lines: lineDifference(withFinalNewline(oldText), withFinalNewline(newText))}
	}

	if max(len(before), len(after)) > maxDetailBytes {
		return Difference{Field: shownPath}
	}
	return Difference{Field: shownPath, Old: before, New: after}
}

func withFinalNewline(text string) []byte {
	if text == "" {
		return nil
	}
	return []byte(strings.TrimSuffix(text, "\n") + "\n")
}
