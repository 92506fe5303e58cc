package manifest

import (
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// member is one member of a JSON object, such as a field of a resource.
type member struct {
	name  string
	value json.RawMessage
}

// memberOf returns the member with a name, or nil.
func memberOf(members []member, name string) *member {
	if i := slices.IndexFunc(members, func(m member) bool { return m.name == name }); i >= 0 {
		return &members[i]
	}
	return nil
}

func withoutMember(members []member, name string) []member {
	return slices.DeleteFunc(members, func(m member) bool { return m.name == name })
}

// stringValue returns the value if it is a JSON string. m may be nil.
func (m *member) stringValue() (text string, ok bool) {
	if m == nil || len(m.value) == 0 || m.value[0] != '"' {
		return "", false
	}
	err := json.Unmarshal(m.value, &text)
	return text, err == nil
}

// encodeObject returns the JSON object that has the members.
func encodeObject(members []member) json.RawMessage {
	out := []byte{'{'}
	for i, m := range members {
		if i > 0 {
			out = append(out, ',')
		}
		out = append(out, mustMarshalJSON(m.name)...)
		out = append(out, ':')
		out = append(out, m.value...)
	}
	return append(out, '}')
}

// mustMarshalJSON encodes a value that cannot fail to encode, without the escapes that only matter inside HTML.
func mustMarshalJSON(value any) json.RawMessage {
	data, err := resource.MarshalUnescaped(value)
	if err != nil {
		panic(err) // it is a string, a number or bytes
	}
	return data
}
