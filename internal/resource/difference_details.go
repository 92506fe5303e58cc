package resource

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Comparer is [Differences] or [Details].
type Comparer func(before, after Object) ([]Difference, error)

// maxDetail is the size in bytes of the largest value that [Details] shows.
const maxDetail = 16 << 10

// Details is [Differences] for a review. It also shows what changes within JSON fields, and the code of a new module.
// What may be a credential is replaced with [Redacted].
func Details(before, after Object) ([]Difference, error) {
	var all []Difference
	for _, f := range MustKind(before.Key().Kind).Fields {
		was, is, err := f.encodeBoth(before, after)
		switch {
		case err != nil:
			return nil, err
		case bytes.Equal(was, is):
		case f.Type == "bytes" && !f.Secret:
			lines := codeDifference(f.Value(before).([]byte), f.Value(after).([]byte))
			all = append(all, Difference{Field: f.Name, Lines: lines})
		case f.Quiet && f.Type != "json", f.Name == "hash":
			all = append(all, Difference{Field: f.Name})
		default:
			all = append(all, fieldDetails(f.Name, was, is)...)
		}
	}
	return append(all, projectDifference(before, after)...), nil
}

func fieldDetails(name string, before, after json.RawMessage) []Difference {
	all := valueDetails(name, []string{name}, before, after)
	if all == nil { // only the order of members
		return []Difference{{Field: name}}
	}
	if more := len(all) - maxLines; more > 0 {
		all = append(all[:maxLines], Difference{Field: name, Lines: fmt.Sprintf("… and %d more changes\n", more)})
	}
	return all
}

// valueDetails compares objects by member, and lists of objects by item. path has the names of the members in at.
func valueDetails(at string, path []string, before, after json.RawMessage) (all []Difference) {
	before = orNull(before)
	after = orNull(after)
	if bytes.Equal(before, after) {
		return nil
	}
	var was, is map[string]json.RawMessage
	objects := json.Unmarshal(before, &was) == nil && json.Unmarshal(after, &is) == nil
	if objects && was != nil && is != nil {
		names := maps.Clone(was)
		maps.Copy(names, is)
		for _, name := range sorted(names) {
			label := at + selector(maskText(name))
			if credentialPath(path) { // a table of keys can have them as its names
				label = at + selector(Redacted)
			}
			all = append(all, valueDetails(label, append(slices.Clip(path), name), was[name], is[name])...)
		}
		return all
	}
	oldItems, wasList := objectList(before)
	newItems, isList := objectList(after)
	if wasList && isList {
		eachChangedItem(oldItems, newItems, func(i int, a, b json.RawMessage) {
			all = append(all, valueDetails(index(at, i), path, a, b)...)
		})
		if all != nil {
			return all
		}
	}
	return []Difference{maskedDifference(at, path, before, after)}
}

// objectList decodes null, or a list that has only objects.
func objectList(value json.RawMessage) (items []json.RawMessage, ok bool) {
	ok = json.Unmarshal(value, &items) == nil
	return items, ok && !slices.ContainsFunc(items, func(item json.RawMessage) bool { return item[0] != '{' })
}

// maskedDifference compares two values as a whole, or by line if they are text with several lines.
func maskedDifference(at string, path []string, before, after json.RawMessage) Difference {
	before = maskJSON(path, before)
	after = maskJSON(path, after)
	var was, is string
	texts := json.Unmarshal(before, &was) == nil && json.Unmarshal(after, &is) == nil
	if texts && strings.Contains(was+is, "\n") {
		return Difference{Field: at, Lines: lineDifference(wholeLines(was), wholeLines(is))}
	}
	if max(len(before), len(after)) > maxDetail {
		return Difference{Field: at}
	}
	return Difference{Field: at, Old: before, New: after}
}

func wholeLines(text string) []byte {
	if text == "" {
		return nil
	}
	return []byte(strings.TrimSuffix(text, "\n") + "\n")
}
