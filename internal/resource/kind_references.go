package resource

import (
	"reflect"
	"strings"
)

// ReferencedKindsByField returns the fields that name other resources, each with the kind of that resource. It finds
// them by calling References on a resource whose strings are all set. Lists of steps are left out.
func (k *Kind) ReferencedKindsByField() map[string]string {
	obj := k.New()
	for _, f := range k.Fields {
		switch value := reflect.ValueOf(obj).Elem().FieldByIndex(f.index); f.Type {
		case "string":
			value.SetString("x")
		case "strings":
			value.Set(reflect.ValueOf([]string{"x"}))
		}
	}

	kinds := map[string]string{}
	for _, ref := range obj.References() {
		name, _, _ := strings.Cut(ref.Field, "[")
		kinds[name] = ref.Target.Kind
	}
	return kinds
}
