package resource

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// IgnoredFields returns the members of a JSON object that [Decode] ignores in [Lenient] mode.
func (k *Kind) IgnoredFields(data []byte) []string {
	return slices.DeleteFunc(MemberNames(data), func(name string) bool {
		return isMetadataField(name) || k.HasRetiredField(name) || k.findField(name, Lenient) != nil
	})
}

// CheckNoStepsIgnored returns an error if [Lenient] decoding would ignore steps, and with them any guard, because their
// field has almost the name use. A field of another program, such as user: "ada", lists no steps.
func (k *Kind) CheckNoStepsIgnored(data []byte) error {
	if _, hasSteps := k.FieldByName("use"); !hasSteps {
		return nil
	}

	members, _ := splitObject(data) // decoding reports malformed input
	for _, m := range members {
		if k.findField(m.name, Lenient) == nil && resemblesUse(m.name) && namesStep(m.value) {
			return Invalid(m.name, "", "is an unknown field, so its steps would never run: write use")
		}
	}
	return nil
}

// resemblesUse reports whether a name is a misspelling or a synonym of use.
func resemblesUse(name string) bool {
	folded := foldName(name)
	isSynonym := func(word string) bool { return foldName(word) == folded }
	if slices.ContainsFunc(strings.Fields(synonymsOfUse), isSynonym) {
		return true
	}

	const maxTypos = 2 // as in two swapped letters
	return len(folded) <= len("use")+maxTypos && EditDistance(folded, "use") <= maxTypos
}

// namesStep reports whether a JSON value is a step with a known policy or a module, or a list that has one.
func namesStep(value json.RawMessage) bool {
	var items []json.RawMessage
	if json.Unmarshal(value, &items) != nil {
		items = []json.RawMessage{value}
	}

	policies, _ := policyinfo.List() // without them, only modules are recognized
	for _, item := range items {
		var members map[string]json.RawMessage
		_ = json.Unmarshal(item, &members) // other values have no members
		if members["module"] != nil {
			return true
		}
		for _, p := range policies {
			if members[p.Name] != nil {
				return true
			}
		}
	}
	return false
}

// FieldHint returns the end of a message about an ignored field, which suggests what may have been meant.
func (k *Kind) FieldHint(name string) string { return unknownFieldHint(k, name, Lenient) }

// MemberNames returns the names in a JSON object, in their order.
func MemberNames(data []byte) (names []string) {
	members, _ := splitObject(data) // decoding reports malformed input
	for _, m := range members {
		names = append(names, m.name)
	}
	return names
}
