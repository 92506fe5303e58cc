package manifest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/manifest/required"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// editionKey is the top-level key that selects the edition of its own file.
const editionKey = "edition"

// editions has the defaults of each edition, by kind. There will be no further edition.
var editions = map[string]map[string][]member{
	"2026": {"module": {{"edition", mustMarshalJSON(resource.Edition2026)}}},
	"2027": {
		"namespace": {
			{"denyByDefault", mustMarshalJSON(true)},
			{"preserveHost", mustMarshalJSON(true)},
			{"errors", mustMarshalJSON(resource.ErrorsJSON)},
		},
		"service": {{"requestTimeout", mustMarshalJSON("15m")}, {"retries", mustMarshalJSON(1)}},
		"module":  {{"edition", mustMarshalJSON(resource.Edition2027)}},
	},
}

// edition is the value and the line of [editionKey] in a file. The zero value is that of a file without one.
type edition struct {
	name string
	line int
}

// hasSafeDefaults reports whether the edition gives defaults to namespaces and services, and not only to modules.
func (e edition) hasSafeDefaults() bool { return editions[e.name]["namespace"] != nil }

// readEdition finds the edition of a file, given the roots of its YAML documents. The edition may follow the resources,
// or be in another document than they are. An unknown edition is recorded as an error.
func (l *loader) readEdition(trees []*yaml.Node) (found edition) {
	for _, tree := range trees {
		if tree.Kind != yaml.MappingNode {
			continue
		}
		for pair := range slices.Chunk(tree.Content, 2) {
			key, value := pair[0], pair[1]
			if key.Value != editionKey {
				continue
			}

			name, err := l.converter.fieldToJSON(&resource.Field{Type: "int"}, value)
			found = edition{name: string(name), line: key.Line}
			if err != nil || editions[found.name] == nil {
				l.recordErrorAt(found.line, "edition must be %d, or %d for the original DGate's API%s",
					resource.Edition2027, resource.Edition2026, editionHint(found.name))
			}
		}
	}
	return found
}

// editionHint returns the end of the error for an edition that files cannot have.
func editionHint(name string) string {
	if year, err := strconv.Atoi(name); err == nil && year > resource.Edition2027 {
		return "; a later one needs a newer DGate"
	}
	return ""
}

// addDefaults adds the defaults of the fields that are not written in any of their spellings. A null counts as written,
// which is the only way to leave preserveHost unset. It also returns the names of the added fields.
func (e edition) addDefaults(kind *resource.Kind, fields []member) (_ []member, added []string) {
	for _, defaultField := range editions[e.name][kind.Name] {
		written := slices.ContainsFunc(fields, func(m member) bool {
			f, known := kind.FieldByName(m.name)
			return known && f.Name == defaultField.name
		})
		if !written {
			fields = append(fields, defaultField)
			added = append(added, defaultField.name)
		}
	}
	return fields, added
}

// checkEditions compares the files with each other, once their projects are known. It warns if only some files of a
// project have an edition. It records an error if one project's edition needs the safe defaults, such as denyByDefault,
// on a namespace that another project lists without them.
func (l *loader) checkEditions() {
	l.warnOfMixedEditions()
	if l.reader.LookupEnv == nil { // without LookupEnv, settings that come from variables are unknown
		return
	}

	for _, namespace := range l.resources.RequiredNamespaces() {
		i := l.resources.indexOf(namespace.Key())
		if i < 0 {
			continue
		}

		// Another project lists the namespace, and storing that would turn any missing settings off again.
		listed := l.resources[i]
		_, missing := required.WithSafeDefaults(*listed.Object.(*resource.Namespace))
		if len(missing) > 0 {
			l.recordErrorFor(
				listed, "%s lacks {%s}, which the edition at %s needs; add that, or list it alike in both projects",
				namespace.Key(), strings.Join(missing, ", "), namespace.Place,
			)
		}
	}
}

// warnOfMixedEditions warns about each file without an edition whose project has another file with one.
func (l *loader) warnOfMixedEditions() {
	firstWithEdition := map[string]Resource{} // by project
	for _, r := range slices.Backward(l.resources) {
		if r.edition.hasSafeDefaults() && !r.isPackagedDefaults() {
			firstWithEdition[r.Metadata().Project] = r
		}
	}

	warned := map[string]bool{}
	for _, r := range l.resources {
		withEdition, found := firstWithEdition[r.Metadata().Project]
		if !found || r.edition.hasSafeDefaults() {
			continue
		}

		if file, _ := splitPlace(r.Place); !r.isPackagedDefaults() && !warned[file] {
			warned[file] = true
			l.warnings = append(l.warnings, lint.MixedEditions.At(
				r.Key(), "", `this file has the older defaults, because "edition: %s" at %s holds only for that file`,
				withEdition.edition.name, withEdition.editionPlace(),
			))
		}
	}
}

// isPackagedDefaults reports whether the resource is the namespace as DGate's installation package ships it. Users add
// their files to its project, which deserves no warning, whether or not they have an edition.
func (r Resource) isPackagedDefaults() bool {
	return r.Metadata().Project == resource.PackagedProject && resource.IsAsInstalled(r.Object)
}

// editionPlace returns "file:line" for the edition of the resource's file.
func (r Resource) editionPlace() string {
	file, _ := splitPlace(r.Place)
	return fmt.Sprintf("%s:%d", file, r.edition.line)
}

func (rs Resources) indexOf(key resource.Key) int {
	return slices.IndexFunc(rs, func(r Resource) bool { return r.Key() == key })
}

// projectNamespace is a project's use of a namespace.
type projectNamespace struct{ project, namespace string }

// markRequiredNamespaces sets requiresNamespace on the resources that have an edition, and whose project does not list
// their namespace.
func (l *loader) markRequiredNamespaces() {
	listed := map[projectNamespace]bool{}
	for _, r := range l.resources {
		if key := r.Key(); key.Kind == "namespace" {
			listed[projectNamespace{r.Metadata().Project, key.Name}] = true
		}
	}

	for i, r := range l.resources {
		if namespace := r.Key().Namespace; namespace != "" && r.edition.hasSafeDefaults() {
			l.resources[i].requiresNamespace = !listed[projectNamespace{r.Metadata().Project, namespace}]
		}
	}
}

// RequiredNamespaces returns the namespaces that a project uses in a file with an edition, but does not list. Whoever
// stores the resources has to give them the safe defaults.
func (rs Resources) RequiredNamespaces() (all required.Namespaces) {
	indexByName := map[string]int{}
	for _, r := range rs {
		if !r.requiresNamespace {
			continue
		}

		name := r.Key().Namespace
		i, found := indexByName[name]
		if !found {
			i = len(all)
			indexByName[name] = i
			all = append(all, required.Namespace{Name: name, Place: r.editionPlace(), ListedRoutes: map[string]bool{}})
		}
		if project := r.Metadata().Project; !slices.Contains(all[i].Projects, project) {
			all[i].Projects = append(all[i].Projects, project)
		}
	}

	// Add the routes that those projects have in each namespace.
	for _, r := range rs {
		i, found := indexByName[r.Key().Namespace]
		if found && r.Key().Kind == "route" && slices.Contains(all[i].Projects, r.Metadata().Project) {
			all[i].ListedRoutes[r.Key().Name] = true
		}
	}
	return all
}

// NamespacesWithEdition returns the listed namespaces that get some of their settings from the edition of their file.
func (rs Resources) NamespacesWithEdition() (all []required.Listed) {
	byName := map[string]required.Namespace{}
	for _, r := range rs {
		if r.Key().Kind != "namespace" || len(r.fromEdition) == 0 {
			continue
		}

		namespace := required.Namespace{
			Name:         r.Key().Name,
			Place:        r.editionPlace(),
			Projects:     []string{r.Metadata().Project},
			ListedRoutes: map[string]bool{},
		}
		byName[namespace.Name] = namespace
		all = append(all, required.Listed{Namespace: namespace, FromEdition: r.fromEdition})
	}

	for _, r := range rs {
		namespace, found := byName[r.Key().Namespace]
		if !found || r.Key().Kind != "route" {
			continue
		}

		// Another project's route expects the same settings if its own file has the edition.
		if r.edition.hasSafeDefaults() || slices.Contains(namespace.Projects, r.Metadata().Project) {
			namespace.ListedRoutes[r.Key().Name] = true
		}
	}
	return all
}

// ImpliedNamespaces returns the unlisted namespaces that storing the resources would add to an empty store.
func (rs Resources) ImpliedNamespaces() (namespaces Resources) {
	for _, n := range rs.RequiredNamespaces() {
		if rs.indexOf(n.Key()) < 0 {
			namespaces = append(namespaces, Resource{Object: resource.SafeNamespace(n.Name), Place: n.Place})
		}
	}
	return namespaces
}
