package resource

import "reflect"

// SafeNamespace returns a namespace with the safe defaults: the settings that every way of starting a project writes.
// They cannot be the defaults of the fields, because that would change existing gateways. A test compares this
// definition with the resource files of init, the examples, the packages and the chart.
//
// Scripts rely on exactly these settings through the flag --safe-defaults, so a further setting needs another flag.
func SafeNamespace(name string) *Namespace {
	return &Namespace{
		Name:          name,
		DenyByDefault: true,
		PreserveHost:  ToggleOn,
		Errors:        ErrorsJSON,
	}
}

// IsAsInstalled reports whether obj is the namespace default with nothing but the safe defaults, as a Linux package
// installs it.
func IsAsInstalled(obj Object) bool {
	n, ok := obj.(*Namespace)
	if !ok {
		return false
	}

	safe := SafeNamespace(DefaultNamespace)
	safe.Meta = n.Meta
	return reflect.DeepEqual(n, safe)
}
