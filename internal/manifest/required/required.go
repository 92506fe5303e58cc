// Package required decides what becomes of a namespace that resource files with an edition (a line that selects newer
// defaults) use, but do not list.
//
// Such a namespace must have the safe defaults; see [WithSafeDefaults]. It is not a member of the files' project,
// because several projects may share it, and because pruning a member would turn the settings off.
//
// For a namespace that the files do list, see [Listed].
package required

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Namespace is a namespace that must have the safe defaults.
type Namespace struct {
	Name string
	// Place is the first line "edition" that requires the namespace, as file:line.
	Place string
	// Projects are those that require it. Files without a project count as the project "".
	Projects []string
	// ListedRoutes are the names of the routes that these projects list in it.
	ListedRoutes map[string]bool
}

// Namespaces are all namespaces that a set of files requires.
type Namespaces []Namespace

// Has reports whether key is that of a required namespace.
func (ns Namespaces) Has(key resource.Key) bool {
	return slices.ContainsFunc(ns, func(n Namespace) bool { return n.Key() == key })
}

// Key returns the key of the namespace.
func (n Namespace) Key() resource.Key { return resource.Key{Kind: "namespace", Name: n.Name} }

// RequiredBy reports whether the project that owns a stored resource is one of n.Projects. It is false for a resource
// without a project.
func (n Namespace) RequiredBy(owner string) bool {
	return owner != "" && slices.Contains(n.Projects, owner)
}

// WithSafeDefaults returns a copy of a namespace with the safe defaults turned on, and the settings that were missing,
// in YAML. An explicit preserveHost: false is the user's choice, and stays.
func WithSafeDefaults(n resource.Namespace) (_ *resource.Namespace, missing []string) {
	for setting, present := range map[string]bool{
		"denyByDefault: true": n.DenyByDefault,
		"preserveHost: true":  n.PreserveHost != resource.ToggleUnset,
		"errors: json":        n.Errors != "",
	} {
		if !present {
			missing = append(missing, setting)
		}
	}
	slices.Sort(missing)

	n.DenyByDefault = true
	n.PreserveHost = cmp.Or(n.PreserveHost, resource.ToggleOn)
	n.Errors = cmp.Or(n.Errors, resource.ErrorsJSON)
	return &n, missing
}

// RouteOwnersFunc returns the project of each stored route that will stay in a namespace, by the route's name.
type RouteOwnersFunc func() (map[string]string, error)

// UpdateToMeet returns the namespace to store so that the requirement is met, or nil if the stored one already meets
// it. The caller must not change the project of the result. stored is nil if there is none. UpdateToMeet fails if the
// missing settings would change the routes of another owner.
func (n Namespace) UpdateToMeet(stored *resource.Namespace, routeOwners RouteOwnersFunc) (*resource.Namespace, error) {
	if stored == nil {
		return resource.SafeNamespace(n.Name), nil
	}

	updated, missing := WithSafeDefaults(*stored)
	// Pruning resets the namespace named default, whereas it keeps other namespaces while they have resources. So
	// default is taken out of the project: as a member, it would lose its settings when the line "edition" is removed.
	if n.Name == resource.DefaultNamespace && n.RequiredBy(stored.Project) {
		updated.Project = ""
	}

	if len(missing) > 0 {
		return updated, n.checkNoForeignRoutes(stored, missing, routeOwners)
	}
	if updated.Project == stored.Project {
		return nil, nil // nothing to change
	}
	return updated, nil
}

// checkNoForeignRoutes fails if the namespace has routes that the requiring projects neither list nor own, because
// turning on the missing settings would affect them.
func (n Namespace) checkNoForeignRoutes(
	stored *resource.Namespace, missing []string, routeOwners RouteOwnersFunc,
) error {
	example, err := n.firstForeignRoute(routeOwners)
	if err != nil || example == "" {
		return err
	}

	settings := strings.Join(missing, ", ")
	arguments := settingsToArguments.Replace(settings)
	// The flag sets all of them, so it would overwrite a choice such as preserveHost: false.
	if _, all := WithSafeDefaults(resource.Namespace{}); len(missing) == len(all) {
		arguments = "--safe-defaults"
	}

	fix := fmt.Sprintf(`run "dgate-cli namespace set %s %s"`, n.Name, arguments)
	if stored.Project != "" && !n.RequiredBy(stored.Project) {
		fix = fmt.Sprintf("add {%s} to its entry in project %s", settings, stored.Project)
	}
	return resource.Errorf(
		resource.Conflict,
		"%s: the edition needs the safe defaults in %s, which would change routes that these files do not own, "+
			"such as %s; if those are ready, %s; otherwise, use another namespace, or list this one with {%s}",
		n.Place, n.Key(), example, fix, settingsTurnedOff.Replace(settings),
	)
}

// firstForeignRoute describes a route that the requiring projects neither list nor own, or returns "" if there is none.
func (n Namespace) firstForeignRoute(routeOwners RouteOwnersFunc) (string, error) {
	owners, err := routeOwners()
	if err != nil {
		return "", err
	}

	var foreignRoutes []string
	for name, owner := range owners {
		if !n.ListedRoutes[name] && !n.RequiredBy(owner) {
			foreignRoutes = append(foreignRoutes, name)
		}
	}
	if len(foreignRoutes) == 0 {
		return "", nil
	}

	example := slices.Min(foreignRoutes)
	if owner := owners[example]; owner != "" {
		example += " of project " + owner
	}
	return example, nil
}

// These rewrite a list of settings in YAML as arguments of a command, and as the values that turn them off.
var (
	settingsToArguments = strings.NewReplacer(": ", "=", ", ", " ")
	settingsTurnedOff   = strings.NewReplacer(
		"preserveHost: true", "preserveHost: null", "true", "false", "json", "null",
	)
)

// Warnings reports that a stored namespace keeps its steps, although the project that owns it no longer lists it.
func (n Namespace) Warnings(stored *resource.Namespace) lint.Findings {
	if stored == nil || !n.RequiredBy(stored.Project) || len(stored.Steps()) == 0 {
		return nil
	}
	return lint.Findings{lint.StillInEffect.At(
		n.Key(), "", "%s is no longer listed, but keeps its steps; to remove them, list it with use: []", n.Key(),
	)}
}
