package resource

// SafeNamespace returns a namespace with the safe defaults: the settings that everything which starts a project
// writes. They cannot be the defaults of the fields, because that would change existing gateways. A test compares
// this definition with the resource files of init, the examples, the packages and the chart.
func SafeNamespace(name string) *Namespace {
	return &Namespace{Name: name, DenyByDefault: true, StrictPaths: true, PreserveHost: On, Errors: ErrorsJSON}
}
