package resource

import (
	"slices"
	"strconv"
)

// defaultMaxBody is the [Kind.MaxBody] of all kinds but modules: 1.5 MiB.
const defaultMaxBody = 3 << 19

// namespaceRef returns the reference that every resource in a namespace has to that namespace.
func namespaceRef(namespace string) Reference {
	return Reference{Field: "namespace", Target: Key{Kind: "namespace", Name: namespace}}
}

// checkNameNamespaceAndTags validates the name, namespace and tags of a resource in a namespace.
func checkNameNamespaceAndTags(name, namespace string, tags []string) []error {
	return append(checkTags(tags), checkName("name", name), checkName("namespace", namespace))
}

// normalizeEnum validates a field that must have one of several values. It sets an empty field to the first.
func normalizeEnum(field string, value *string, problem string, values ...string) error {
	if *value == "" {
		*value = values[0]
	}
	if !slices.Contains(values, *value) {
		return Invalid(field, *value, "%s", problem)
	}
	return nil
}

// withoutDuplicates removes repeated values in place, and keeps the order.
func withoutDuplicates(values []string) []string {
	seen := make(map[string]bool, len(values))
	return slices.DeleteFunc(values, func(v string) bool {
		repeated := seen[v]
		seen[v] = true
		return repeated
	})
}

// indexPath is the path of one element of a list field.
func indexPath(field string, i int) string { return field + "[" + strconv.Itoa(i) + "]" }
