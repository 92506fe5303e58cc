package resource

import (
	"reflect"
	"strings"
)

// Refers tells which fields name other resources, and of which kind these are. It asks a resource all of whose
// texts are set. Lists of policies are left out.
func (k *Kind) Refers() map[string]string {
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
