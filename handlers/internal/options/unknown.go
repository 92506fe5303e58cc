package options

import (
	"encoding/json"
	jsonv2 "encoding/json/v2"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// unknownOptionError is the error for a member that the struct of the options has no field for.
type unknownOptionError struct{ name string }

// Error has the wording of Caddy's errors for other handlers.
func (e *unknownOptionError) Error() string { return fmt.Sprintf("json: unknown field %q", e.name) }

// UnmarshalStrict decodes options without conversions, and rejects unknown ones. A handler with its own UnmarshalJSON
// calls it, so that [Decode] can suggest the option that was meant.
func UnmarshalStrict(data []byte, target any) error {
	err := resource.UnmarshalStrict(data, target)
	if err == nil {
		return nil
	}

	// json/v2 refuses a struct whose fields are all unexported, as in a plugin without options.
	if t := reflect.TypeOf(target).Elem(); t.Kind() == reflect.Struct && !hasExportedField(t) {
		target = new(struct{})
	}

	// Only the errors of json/v2 have an unknown name in a field. That mode is also stricter about Go types, so it does
	// not decide what is accepted.
	detailed := jsonv2.Unmarshal(
		data,
		target,
		json.DefaultOptionsV1(),
		json.ReportErrorsWithLegacySemantics(false),
		jsonv2.RejectUnknownMembers(true),
	)
	semanticErr, ok := errors.AsType[*jsonv2.SemanticError](detailed)
	if ok && errors.Is(semanticErr.Err, jsonv2.ErrUnknownName) {
		return &unknownOptionError{name: semanticErr.JSONPointer.LastToken()}
	}
	return err
}

func hasExportedField(t reflect.Type) bool {
	return slices.ContainsFunc(reflect.VisibleFields(t), reflect.StructField.IsExported)
}
