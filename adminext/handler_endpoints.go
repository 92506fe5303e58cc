package adminext

import (
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Endpoints lists the admin API's endpoints, as in "GET /dgate/api/v1/route/{namespace}/{name}".
func Endpoints() []string { return slices.Sorted(maps.Keys(Needs())) }

// Need is the minimum permission that an endpoint requires.
type Need struct {
	// Role is one of [resource.Roles], "" if no token is needed.
	Role string
	// Everywhere is true if the token must cover all namespaces.
	Everywhere bool
}

// Needs returns the permission required by each of the [Endpoints].
func Needs() map[string]Need {
	all := map[string]Need{}
	for name, e := range allEndpoints() {
		all[name] = requirements[e.requiredPermission]
	}
	return all
}

// allEndpoints returns all endpoints by method and path. It asks the router which methods each possible path has.
func allEndpoints() map[string]endpoint {
	all := map[string]endpoint{}
	for _, path := range possiblePaths() {
		byMethod, err := new(call).resolvePath(path)
		if err != nil {
			continue // the path does not exist for this kind
		}
		for method, e := range byMethod {
			segments := append([]string{pathPrefix}, path...) // the path of the root is empty
			all[method+" /"+strings.Join(segments, "/")] = e
		}
	}
	return all
}

// possiblePaths returns the segments of every path that may exist, with placeholders for its parameters.
func possiblePaths() [][]string {
	paths := [][]string{
		{"cluster", "members", "{id}"},
		{"api", "v1", "instances"},
		{"api", "v1", "instances", "{namespace}", "{name}"},
		{"history", "{index}"},
		{"history", "{index}", "revert"},
		{"schema", "resources"},
		{"schema", "openapi"},
	}

	for _, p := range fixedPathEndpoints {
		paths = append(paths, p.path)
	}
	for name := range raftAdminCommands {
		paths = append(paths, []string{"raftadmin", name})
	}

	for _, kind := range resource.AllKinds {
		path := []string{"api", "v1", kind.Name}
		paths = append(paths, slices.Clone(path))
		for _, field := range kind.KeyFields() {
			path = append(path, "{"+field+"}")
			paths = append(paths, slices.Clone(path))
		}
		for _, last := range []string{healthSegment, usageSegment, "status"} {
			paths = append(paths, append(slices.Clone(path), last))
		}
	}
	return paths
}
