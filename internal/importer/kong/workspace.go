package kong

import (
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// workspaceTag begins the tag that records the workspace of a route or key. In Kong, a key is valid only in its
// workspace. Here it is valid in its namespace, so two workspaces must not share one.
const workspaceTag = "kong-workspace:"

// convertWorkspace tags the converted routes and keys with their Kong workspace, and reports a workspace whose name
// differs from that of their namespace.
func (c *converter) convertWorkspace(file *object) {
	c.Workspace = tagOf(file.text("_workspace"))
	if c.Workspace == "" {
		return
	}

	for _, obj := range c.Objects {
		if tags := workspaceTags(obj); tags != nil {
			*tags = append(*tags, workspaceTag+c.Workspace)
		}
	}

	if c.Workspace == c.Namespace || c.Workspace == "default" { // most installations have only the default
		return
	}
	const problem = "_workspace is %[1]s, but the namespace is %[2]s, whose keys would open its routes; " +
		"import it into the namespace %[1]s, or remove _workspace"
	line := file.line("_workspace")
	if c.ForProject {
		c.addError(line, problem, c.Workspace, c.Namespace)
		return
	}
	finding := c.report(Differs, line, problem, c.Workspace, c.Namespace)
	finding.rule = lint.KongWorkspace
}

// CheckWorkspace returns an error if a resource that is stored in the namespace comes from another workspace.
func (r *Result) CheckWorkspace(stored resource.Object) error {
	tags := workspaceTags(stored)
	if tags == nil || r.Workspace == "" {
		return nil
	}

	for _, tag := range *tags {
		if other, ok := strings.CutPrefix(tag, workspaceTag); ok && other != r.Workspace {
			return fmt.Errorf(
				"_workspace is %s, but %s is from the workspace %s, and the keys of each would open the other's "+
					"routes; import each workspace into its own namespace, or remove _workspace to merge them",
				r.Workspace, stored.Key(), other,
			)
		}
	}
	return nil
}

// workspaceTags returns the tags of a route or key, and otherwise nil.
func workspaceTags(obj resource.Object) *[]string {
	switch obj := obj.(type) {
	case *resource.Route:
		return &obj.Tags
	case *resource.APIKey:
		return &obj.Tags
	}
	return nil
}
