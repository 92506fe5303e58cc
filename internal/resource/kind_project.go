package resource

import (
	"bytes"
	"cmp"
	"strings"
)

// PackagedProject is declared by the resource file that a new installation of the Linux packages gets.
const PackagedProject = "dgate-package"

// ProjectID returns the identity of the project that files declare when they are read with a default namespace, so
// that the same files can be applied to staging and to production. It is "staging/shop" for the project shop in the
// namespace staging, and "shop" in the namespace default. A declaration that includes a namespace keeps it.
func ProjectID(declared, namespace string) (string, error) {
	name := declared
	if before, after, qualified := strings.Cut(declared, "/"); qualified {
		namespace = before
		name = after
	} else if namespace == "" {
		namespace = DefaultNamespace
	}

	if err := cmp.Or(checkName("project", name), checkName("project", namespace)); err != nil {
		return "", err
	}

	if namespace == DefaultNamespace {
		return name, nil
	}
	return namespace + "/" + name, nil
}

// projectMemberPrefix begins the last JSON member of a stored resource that has a project. Because the project is part
// of the stored data, backups, changes under test and the history keep it without knowing about it.
const projectMemberPrefix = `,"project":"`

// ProjectJSONSuffix returns the bytes with which [Encode] ends the JSON of each resource in a project.
func ProjectJSONSuffix(project string) []byte { return []byte(projectMemberPrefix + project + `"}`) }

// MayHaveProject is a fast filter for stored data. It is true for every resource that has a project, and perhaps for
// others.
func MayHaveProject(data []byte) bool { return bytes.Contains(data, []byte(projectMemberPrefix)) }

// ProjectOf returns the project of a resource that [Encode] wrote, or "". It reads only the end of the data.
func ProjectOf(data []byte) string {
	const longest = len(projectMemberPrefix) + 2*MaxNameLength + len(`/"}`) // with "namespace/name" as the value
	tail, endsWithString := bytes.CutSuffix(data[max(len(data)-longest, 0):], []byte(`"}`))
	valueStart := bytes.LastIndexByte(tail, '"') + 1
	if !endsWithString || !bytes.HasSuffix(tail[:valueStart], []byte(projectMemberPrefix)) {
		return ""
	}
	return string(tail[valueStart:])
}

// InProject returns obj as a member of a project, or of none. It does not modify obj.
func InProject(obj Object, project string) Object {
	if obj.Metadata().Project != project {
		obj = Clone(obj)
		obj.Metadata().Project = project
	}
	return obj
}

// InitialNamespace returns the namespace default as a new store has it. A project that stops listing that namespace
// resets it to this.
func InitialNamespace() *Namespace {
	return &Namespace{Name: DefaultNamespace, Tags: []string{"default"}}
}
