package resource

import "slices"

// IgnoredFields returns the members of a JSON object that [Decode] ignores in [Lenient] mode.
func (k *Kind) IgnoredFields(data []byte) []string {
	return slices.DeleteFunc(MemberNames(data), func(name string) bool {
		return isMetadataField(name) || k.findField(name, Lenient) != nil
	})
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
