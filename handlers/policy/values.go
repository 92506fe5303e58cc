package policy

import (
	"encoding/json"
	"reflect"
	"regexp"
	"strconv"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
)

// StringList is an option with one or more strings. In JSON it is an array, or a string that is split at each comma
// followed by a space, which is what YAML makes of `plans: silver, gold`.
type StringList []string

var listSeparator = regexp.MustCompile(`,\s+`)

// UnmarshalJSON implements [json.Unmarshaler].
func (l *StringList) UnmarshalJSON(data []byte) error {
	var one string
	if json.Unmarshal(data, &one) == nil {
		*l = listSeparator.Split(one, -1)
		return nil
	}
	return json.Unmarshal(data, (*[]string)(l))
}

// Size is an option with a number of bytes. In JSON it is a number, or a string such as 64MiB.
type Size int64

// UnmarshalJSON implements [json.Unmarshaler].
func (s *Size) UnmarshalJSON(data []byte) error {
	var text string
	if json.Unmarshal(data, &text) != nil {
		return json.Unmarshal(data, (*int64)(s))
	}

	const minWithoutUnit = 1
	bytes, err := options.ParseSize(text, minWithoutUnit)
	if err != nil {
		// The decoder adds the name of the field to an error of this type.
		return &json.UnmarshalTypeError{Value: strconv.Quote(text), Type: reflect.TypeFor[Size]()}
	}
	*s = Size(bytes) //nolint:gosec // bounded by ParseSize
	return nil
}
