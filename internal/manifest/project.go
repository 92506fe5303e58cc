package manifest

import (
	"bytes"
	"fmt"
	"path/filepath"
	"slices"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// projectKey is the top-level key that declares the project of a file, and of the files that are read with it and
// declare none. A project is a set of resource files that are deployed together, and own their resources.
const projectKey = "project"

// declaration is one use of [projectKey].
type declaration struct {
	id   string // see [resource.ProjectID]
	file string
	line int
}

// declarations collects what the files that have been read so far say about their projects.
type declarations struct {
	declared []declaration
	// plainCredentials count as errors only if there is a project, which a later file may still declare.
	plainCredentials []*Error
}

// declareProject reads the value of [projectKey].
func (l *loader) declareProject(line int, value *yaml.Node) {
	if !isNonNullScalar(value) {
		l.recordErrorAt(line, "project must be a name, as in project: shop")
		return
	}

	id, err := resource.ProjectID(value.Value, l.reader.Namespace)
	if err != nil {
		l.recordErrorAt(line, "%w", err)
		return
	}

	for _, earlier := range l.project.declared {
		mayDiffer := l.reader.AllowSeveralProjects && earlier.file != l.file
		if earlier.id == id || mayDiffer {
			continue
		}

		advice := "apply the files of each project separately"
		if earlier.file == l.file {
			advice = "give each project its own file"
		}
		l.recordErrorAt(
			line, "project %s differs from project %s at %s:%d; %s", id, earlier.id, earlier.file, earlier.line, advice,
		)
		return
	}

	l.project.declared = append(l.project.declared, declaration{id: id, file: l.file, line: line})
}

// notePlainCredentials records the credentials whose text is in the file. Such text may be a reference that another
// tool should have replaced, like op://vault/key, and no list of those syntaxes would be complete.
func (l *loader) notePlainCredentials(kind *resource.Kind, node *yaml.Node, fields []member) {
	for _, m := range fields {
		if f, known := kind.FieldByName(m.name); !known || !f.Secret {
			continue
		}
		text, _ := m.stringValue()
		if text == resource.Redacted || placeholderPattern.ReplaceAllString(text, "") == "" {
			continue
		}

		l.project.plainCredentials = append(l.project.plainCredentials, &Error{
			File: l.file, Line: lineOfKey(node, m.name),
			Err: fmt.Errorf(
				`%s: in a project, %s must be "{env.NAME}" or "{file.PATH}"; to use the text as it is, add %s: true`,
				kind.Name, m.name, literalKey,
			),
		})
	}
}

// assignProjects makes each resource a member of the project of its file, and returns the files of each project, for
// [Files.Projects]. It returns nil if no file declares a project.
func (l *loader) assignProjects() map[string][]string {
	if l.project.declared == nil {
		return nil
	}
	// Credentials in plain text are errors now that there is a project.
	l.errs = append(l.errs, l.project.plainCredentials...)

	projectOf := map[string]string{}
	filesOf := map[string][]string{}
	for _, d := range l.project.declared {
		projectOf[d.file] = d.id
		filesOf[d.id] = slices.Compact(append(filesOf[d.id], d.file))
	}

	for _, r := range l.resources {
		file, _ := splitPlace(r.Place)
		id, known := projectOf[file]
		if !known {
			id = l.project.inheritedProjectOf(file)
			if id == "" {
				l.recordErrorFor(r, `the files declare several projects; add the line "project: NAME" to this one too`)
			}
			projectOf[file] = id
			filesOf[id] = append(filesOf[id], file)
		}
		r.Metadata().Project = id
	}
	return filesOf
}

// inheritedProjectOf returns the project of a file that declares none, or "" if that is ambiguous.
func (ds declarations) inheritedProjectOf(file string) string {
	near := ds.nearest(file)
	// The resource file of the Linux packages invites users to add files without a project beside it. Those must keep
	// working when a team adds the files of its own project.
	if slices.ContainsFunc(near, func(d declaration) bool { return d.id == resource.PackagedProject }) {
		return resource.PackagedProject
	}
	return soleProject(near)
}

// nearest returns the declarations in the closest directory that contains path and has any, or else all of them.
func (ds declarations) nearest(path string) []declaration {
	dir := filepath.Dir(path)
	if dir == path {
		return ds.declared
	}

	near := slices.DeleteFunc(slices.Clone(ds.declared), func(d declaration) bool {
		return filepath.Dir(d.file) != dir
	})
	if len(near) == 0 {
		return ds.nearest(dir)
	}
	return near
}

// soleProject returns the project that all declarations name, or "".
func soleProject(all []declaration) string {
	if len(all) == 0 || slices.ContainsFunc(all, func(d declaration) bool { return d.id != all[0].id }) {
		return ""
	}
	return all[0].id
}

// dedupeSharedNamespaces keeps only the first entry of a namespace that several projects list with the same settings,
// and records an error for other repetitions. An entry of the Linux package's project gives way to any other, because a
// node may skip that project.
func (l *loader) dedupeSharedNamespaces() {
	if l.reader.LookupEnv == nil { // without it, resources are not validated, and so cannot be compared
		return
	}

	kept := l.resources[:0]
	indexInKept := map[resource.Key]int{} // of the namespaces
	for _, r := range l.resources {
		i, repeated := indexInKept[r.Key()]
		if !repeated {
			if r.Key().Kind == "namespace" {
				indexInKept[r.Key()] = len(kept)
			}
			kept = append(kept, r)
			continue
		}

		switch {
		case kept[i].Metadata().Project == r.Metadata().Project:
			l.recordErrorFor(r, "%s is already defined at %s", r.Key(), kept[i].Place)
		case !equalExceptProject(kept[i].Object, r.Object):
			l.recordErrorFor(
				r,
				"%s has other settings at %s; make them equal, or remove one entry",
				r.Key(),
				kept[i].Place,
			)
		case kept[i].Metadata().Project == resource.PackagedProject:
			kept[i] = r
		}
	}
	l.resources = kept
}

// equalExceptProject reports whether two resources differ in nothing but their projects.
func equalExceptProject(a, b resource.Object) bool {
	first, errA := resource.Encode(resource.InProject(a, ""))
	second, errB := resource.Encode(resource.InProject(b, ""))
	return errA == nil && errB == nil && bytes.Equal(first, second)
}

// recordErrorFor records an error at the place of a resource.
func (l *loader) recordErrorFor(r Resource, format string, args ...any) {
	file, line := splitPlace(r.Place)
	l.errs = append(l.errs, &Error{File: file, Line: line, Err: fmt.Errorf(format, args...)})
}

// hasOnlyDeclarations reports whether a mapping has a project, an edition (a year that selects defaults) or both, and
// nothing else. Next to unknown keys, those two keys belong to another program.
func hasOnlyDeclarations(tree *yaml.Node) bool {
	for pair := range slices.Chunk(tree.Content, 2) {
		key := pair[0].Value
		value := resolveAlias(pair[1])
		isProject := key == projectKey && isNonNullScalar(value)
		isEdition := key == editionKey && isJSONNumber(value.Value)
		if !isProject && !isEdition {
			return false
		}
	}
	return len(tree.Content) > 0
}
