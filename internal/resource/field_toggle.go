package resource

import (
	"encoding/json"
	"reflect"
	"strconv"
)

// Toggle is a boolean field for which false differs from no value, because it overrides the field of another resource.
type Toggle uint8

// The values of a [Toggle]. ToggleUnset is zero, so cmp.Or finds the nearest setting.
const (
	ToggleUnset Toggle = iota
	ToggleOff
	ToggleOn
)

// MarshalJSON implements [json.Marshaler]. Unless its field is omitted, ToggleUnset is written as false; see
// [PreserveHostMarker].
func (t Toggle) MarshalJSON() ([]byte, error) { return strconv.AppendBool(nil, t == ToggleOn), nil }

// UnmarshalJSON implements [json.Unmarshaler].
func (t *Toggle) UnmarshalJSON(data []byte) error {
	var on *bool
	if err := json.Unmarshal(data, &on); err != nil {
		return err
	}

	switch {
	case on == nil:
		*t = ToggleUnset
	case *on:
		*t = ToggleOn
	default:
		*t = ToggleOff
	}
	return nil
}

// Value returns the value of the field in obj. It is nil for an unset [Toggle].
func (f *Field) Value(obj Object) any {
	value := reflect.ValueOf(obj).Elem().FieldByIndex(f.index).Interface()
	if value == ToggleUnset {
		return nil
	}
	return value
}
