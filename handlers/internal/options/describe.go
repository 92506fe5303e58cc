package options

import (
	"reflect"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// fieldsByType caches [reflect.VisibleFields] by type.
var fieldsByType sync.Map //nolint:gochecknoglobals // types do not change

func fieldsOf(t reflect.Type) []reflect.StructField {
	all, ok := fieldsByType.Load(t)
	if !ok {
		all, _ = fieldsByType.LoadOrStore(t, reflect.VisibleFields(t))
	}
	return all.([]reflect.StructField)
}

// Describe lists the options of a handler, with the documentation in its struct tags.
func Describe(handler any) []policyinfo.Option {
	all := []policyinfo.Option{}
	for _, f := range fieldsOf(reflect.TypeOf(handler).Elem()) {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		// The tag use:"-" marks an option that is not available in a use list.
		if name != "" && name != "-" && f.Tag.Get("use") != "-" {
			all = append(all, policyinfo.Option{
				Name:     name,
				Type:     typeName(f.Type),
				Help:     f.Tag.Get("help"),
				Default:  f.Tag.Get("default"),
				Required: f.Tag.Get("required") == "true",
			})
		}
	}
	return all
}

// typeName names a type as the reference documentation does. The web console chooses a form control by that name.
func typeName(t reflect.Type) string {
	switch t.String() {
	case "caddy.Duration":
		return "duration"
	case sizeTypeName:
		return "size"
	case planLimitTypeName:
		return "integer or unlimited"
	case stringListTypeName:
		return "string, or list of string"
	case "[]string":
		return "list of string"
	}

	switch kind := t.Kind(); {
	case kind == reflect.String, kind == reflect.Bool:
		return kind.String()
	case kind >= reflect.Int && kind <= reflect.Uint64:
		return "integer"
	case kind == reflect.Pointer:
		return typeName(t.Elem())
	case kind == reflect.Map:
		return "object of " + typeName(t.Elem())
	}
	return "JSON"
}
