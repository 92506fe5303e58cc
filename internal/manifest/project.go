package manifest

import (
	"fmt"

	"go.yaml.in/yaml/v4"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// projectKey declares the project of all files that are read together.
const projectKey = "project"

// declaration is what the files have said about their project so far.
type declaration struct {
	id    string // see [resource.ProjectID]
	place string
	// plainCredentials count as errors only if there is a project, which a later file may still declare.
	plainCredentials []*Error
}

// declareProject reads the value of [projectKey].
func (l *loader) declareProject(line int, value *yaml.Node) {
	if !isText(value) {
		l.fail(line, "project must be a name, as in project: shop")
		return
	}
	switch id, err := resource.ProjectID(value.Value, l.reader.Namespace); {
	case err != nil:
		l.fail(line, "%w", err)
	case l.project.id == "":
		l.project.id, l.project.place = id, fmt.Sprintf("%s:%d", l.file, line)
	case l.project.id != id:
		l.fail(
			line, "project %s differs from project %s at %s; apply the files of each project separately",
			id, l.project.id, l.project.place,
		)
	}
}

// notePlainCredentials records the credentials whose text is in the file. Such text may be a reference that another
// tool should have replaced, like op://vault/key, and no list of those syntaxes would be complete.
func (l *loader) notePlainCredentials(kind *resource.Kind, node *yaml.Node, fields []member) {
	for _, m := range fields {
		if f, known := kind.FieldByName(m.name); !known || !f.Secret {
			continue
		}
		text, _ := m.text()
		if text == resource.Redacted || placeholder.ReplaceAllString(text, "") == "" {
			continue
		}
		l.project.plainCredentials = append(l.project.plainCredentials, &Error{
			File: l.file, Line: lineOf(node, m.name),
			Err: fmt.Errorf(
				`%s: in a project, %s must be "{env.NAME}" or "{file.PATH}"; to use the text as it is, add %s: true`,
				kind.Name, m.name, literalKey,
			),
		})
	}
}

// joinProject makes the resources of all files members of the declared project.
func (l *loader) joinProject() {
	if l.project.id == "" {
		return
	}
	l.errs = append(l.errs, l.project.plainCredentials...)
	for _, r := range l.objs {
		r.Metadata().Project = l.project.id
	}
}

// onlyProject reports whether a mapping declares a project and nothing else. Beside keys that are not ours, project
// belongs to another program.
func onlyProject(tree *yaml.Node) bool {
	return len(tree.Content) == 2 && tree.Content[0].Value == projectKey && isText(target(tree.Content[1]))
}
