package resource

import (
	"fmt"
	"slices"
	"strings"
)

// maxUnknown bounds the fields that are reported for one object.
const maxUnknown = 10

// UnknownFields returns a warning for each field that [Decode] ignores in [Lenient] mode.
func (k *Kind) UnknownFields(data []byte) []string {
	return unknownFields(data,
		func(name string) bool { return isMeta(name) || k.field(name, Lenient) != nil },
		func(name string) string { return suggest(k, name, Lenient) })
}

// UnknownFields returns a warning for each field of a JSON object that has none of the names, in any letter case.
func UnknownFields(data []byte, names []string) []string {
	return unknownFields(data,
		func(name string) bool {
			return slices.ContainsFunc(names, func(known string) bool { return strings.EqualFold(known, name) })
		},
		func(name string) string { return Hint(name, "the fields are", names) })
}

func unknownFields(data []byte, known func(name string) bool, hint func(name string) string) (warnings []string) {
	members, _ := splitObject(data) // decoding reports malformed input
	members = slices.DeleteFunc(members, func(m member) bool { return known(m.name) })
	for i, m := range members {
		if i == maxUnknown {
			return append(warnings, fmt.Sprintf("further unknown fields: %d", len(members)-i))
		}
		warnings = append(warnings, fmt.Sprintf("unknown field %+.64q is ignored%s", m.name, hint(m.name)))
	}
	return warnings
}
