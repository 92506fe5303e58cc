package main

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/adminext"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const accessHead = "| token | requests |\n| --- | --- |\n"

// adminPage returns the reference of the admin API, with its table of roles regenerated.
func adminPage() ([]byte, error) {
	page, err := os.ReadFile("docs/reference/admin.md")
	if err != nil {
		return nil, err
	}

	before, after, ok := bytes.Cut(page, []byte(accessHead))
	if !ok {
		return nil, errors.New("the page has no table of roles")
	}

	// Skip the old rows.
	for bytes.HasPrefix(after, []byte("|")) {
		_, after, _ = bytes.Cut(after, []byte("\n"))
	}
	return slices.Concat(before, []byte(accessHead+accessRows()), after), nil
}

// accessRows returns a table row for each kind of token that some endpoint requires.
func accessRows() string {
	needs := adminext.Needs()
	var rows strings.Builder
	for _, role := range append([]string{""}, resource.Roles...) {
		for _, allNamespaces := range []bool{false, true} {
			need := adminext.Need{Role: role, Everywhere: allNamespaces}
			if requests := requestsThatNeed(need, needs); requests != "" {
				fmt.Fprintf(&rows, "| %s | %s |\n", describeToken(need), requests)
			}
		}
	}
	return rows.String()
}

func describeToken(need adminext.Need) string {
	switch {
	case need.Role == "":
		return "none"
	case need.Everywhere && need.Role != resource.RoleAdmin:
		return "`" + need.Role + "` for all namespaces"
	}
	return "`" + need.Role + "`"
}

// requestsThatNeed lists the endpoints that require exactly need, as paths with their methods, in Markdown. needs has
// the requirement of every endpoint, keyed like "GET /dgate/healthz". The paths of resource kinds, and those of the
// original DGate's /raftadmin commands, are grouped under their common prefix.
func requestsThatNeed(need adminext.Need, needs map[string]adminext.Need) string {
	methods := methodsByPath(need, needs)
	// Group the paths by methods and parent, so that they print as "GET /api/v1/… (route, service)".
	var requests []string
	names := map[string][]string{} // last path segments, by methods and parent path
	for _, path := range slices.Sorted(maps.Keys(methods)) {
		parent, name := splitGroupedPath(path)
		request := strings.Join(methods[path], ", ") + " " + cmp.Or(parent, "/")
		if names[request] == nil {
			requests = append(requests, request)
		}
		names[request] = append(names[request], name)
	}

	formatted := make([]string, len(requests))
	for i, request := range requests {
		formatted[i] = "`" + request + "`"
		if names[request][0] != "" { // a group of paths
			formatted[i] = "`" + request + "…` (" + strings.Join(names[request], ", ") + ")"
		}
	}
	return strings.Join(formatted, "; ")
}

// methodsByPath returns the methods of the endpoints that require exactly need. A path below a kind is listed as the
// kind's own path if both require the same.
func methodsByPath(need adminext.Need, needs map[string]adminext.Need) map[string][]string {
	methods := map[string][]string{}
	for _, endpoint := range slices.Sorted(maps.Keys(needs)) {
		if needs[endpoint] != need {
			continue
		}

		method, path, _ := strings.Cut(endpoint, " ")
		if kindPath := kindOfPath(path); kindPath != "" && needs[method+" "+kindPath] == need {
			path = kindPath
		}
		if !slices.Contains(methods[path], method) {
			methods[path] = append(methods[path], method)
		}
	}
	return methods
}

// splitGroupedPath removes /dgate from a path. If the path is that of a resource kind or a /raftadmin command, it also
// splits off the last segment, as in "/api/v1/" and "route". Otherwise name is "".
func splitGroupedPath(path string) (parent, name string) {
	relative := strings.TrimPrefix(path, "/dgate")
	for _, group := range []string{"/api/v1/", "/raftadmin/"} {
		rest, ok := strings.CutPrefix(relative, group)
		isDirectChild := ok && !strings.Contains(rest, "/")
		if isDirectChild && (group != "/api/v1/" || kindOfPath(path) != "") {
			return group, rest
		}
	}
	return relative, ""
}

// kindOfPath returns the API path of the resource kind that path belongs to, or "" if there is none.
func kindOfPath(path string) string {
	rest, ok := strings.CutPrefix(path, "/dgate/api/v1/")
	name, _, _ := strings.Cut(rest, "/")
	if _, found := resource.KindByName(name); !ok || !found {
		return ""
	}
	return "/dgate/api/v1/" + name
}
