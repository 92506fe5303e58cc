package command

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// settingsFlag is the flag of check that describes the namespace of -n.
const settingsFlag = "namespace-settings"

// withFlagNamespace prepends to resources the namespace that -n names, if some resource refers to that namespace but no
// file defines it. settings is the value of --namespace-settings, which has the namespace's fields in YAML or JSON, or
// nil. Settings that would have no effect are an error.
func withFlagNamespace(resources manifest.Resources, name string, settings []byte) (manifest.Resources, error) {
	key := resource.Key{Kind: "namespace", Name: cmp.Or(name, resource.DefaultNamespace)}
	isReferenced := slices.ContainsFunc(resources, func(r manifest.Resource) bool {
		return slices.ContainsFunc(r.References(), func(ref resource.Reference) bool { return ref.Target == key })
	})
	isListed := slices.ContainsFunc(resources, func(r manifest.Resource) bool { return r.Key() == key })
	// The files may require a namespace instead of listing it: they do not define it, but expect it to exist on the
	// server with safe defaults, such as denyByDefault.
	isRequired := resources.RequiredNamespaces().Has(key)

	if settings == nil {
		isUndefined := isReferenced && !isListed && !isRequired && key.Name != resource.DefaultNamespace
		if !isUndefined {
			return resources, nil
		}
		return append(manifest.Resources{{Object: &resource.Namespace{Name: name}}}, resources...), nil
	}

	if isListed {
		return nil, fmt.Errorf("the files list %s, so omit the flag", key)
	}
	if !isReferenced {
		return nil, fmt.Errorf("no resource is in %s; name theirs with -n", key)
	}

	namespace, err := decodeSettings(key, settings)
	if err != nil {
		return nil, err
	}
	if isRequired {
		namespace, _ = required.WithSafeDefaults(*namespace.(*resource.Namespace)) // _ lists what it turned on
	}
	return append(manifest.Resources{{Object: namespace}}, resources...), nil
}

// checkGuardsAgainstNamespace fails if the namespace that [withFlagNamespace] has added lacks guards that the routes
// have in the namespace of their files. A guard is a step that admits only some clients.
func checkGuardsAgainstNamespace(files manifest.Files, added manifest.Resource) error {
	return files.CheckNoGuardsLost(
		func() (*resource.Namespace, error) { return added.Object.(*resource.Namespace), nil },
	)
}

// decodeSettings parses the value of --namespace-settings as the namespace with the given key.
func decodeSettings(key resource.Key, settings []byte) (resource.Object, error) {
	data, err := manifest.ToJSON(settings)
	if err != nil {
		return nil, err
	}

	kind, _ := resource.KindByName(key.Kind)
	namespace, err := resource.Decode(kind, data, resource.Strict)
	if err != nil {
		return nil, err
	}

	if name := namespace.Key().Name; name != "" && name != key.Name {
		return nil, fmt.Errorf("they are for namespace %s, not %s; remove the name, or pass -n %[1]s", name, key.Name)
	}
	namespace.SetKey(key)
	return namespace, namespace.Validate()
}
