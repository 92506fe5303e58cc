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

// adminPage is the reference of the admin API, with its table made anew.
func adminPage() ([]byte, error) {
	page, err := os.ReadFile("docs/reference/admin.md")
	if err != nil {
		return nil, err
	}
	before, after, ok := bytes.Cut(page, []byte(accessHead))
	if !ok {
		return nil, errors.New("the page has no table of roles")
	}
	for bytes.HasPrefix(after, []byte("|")) {
		_, after, _ = bytes.Cut(after, []byte("\n"))
	}
	return slices.Concat(before, []byte(accessHead+accessRows()), after), nil
}

// accessRows has a row for each thing that endpoints need.
func accessRows() string {
	needs := adminext.Needs()
	var rows strings.Builder
	for _, role := range append([]string{""}, resource.Roles...) {
		for _, everywhere := range []bool{false, true} {
			need := adminext.Need{Role: role, Everywhere: everywhere}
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

// requestsThatNeed lists the endpoints with a need: paths with their methods, and in place of the paths of a kind
// or of the commands of the original DGate their names.
func requestsThatNeed(need adminext.Need, needs map[string]adminext.Need) string {
	methods := map[string][]string{} // by path
	for _, endpoint := range slices.Sorted(maps.Keys(needs)) {
		method, path, _ := strings.Cut(endpoint, " ")
		kind := kindOfPath(path)
		if kind != "" && needs[method+" "+kind] == needs[endpoint] {
			path = kind
		}
		if needs[endpoint] == need && !slices.Contains(methods[path], method) {
			methods[path] = append(methods[path], method)
		}
	}
	var order []string
	names := map[string][]string{} // of the last segments, by what is before
	for _, path := range slices.Sorted(maps.Keys(methods)) {
		parent := strings.TrimPrefix(path, "/dgate")
		name := ""
		for _, group := range []string{"/api/v1/", "/raftadmin/"} {
			rest, ok := strings.CutPrefix(parent, group)
			isDirectChild := ok && !strings.Contains(rest, "/")
			if isDirectChild && (group != "/api/v1/" || kindOfPath(path) != "") {
				parent = group
				name = rest
			}
		}
		request := strings.Join(methods[path], ", ") + " " + cmp.Or(parent, "/")
		if names[request] == nil {
			order = append(order, request)
		}
		names[request] = append(names[request], name)
	}
	for i, request := range order {
		order[i] = "`" + request + "`"
		if names[request][0] != "" {
			order[i] = "`" + request + "…` (" + strings.Join(names[request], ", ") + ")"
		}
	}
	return strings.Join(order, "; ")
}

// kindOfPath is the path of the kind whose resources a path is about, "" if there is none.
func kindOfPath(path string) string {
	rest, ok := strings.CutPrefix(path, "/dgate/api/v1/")
	name, _, _ := strings.Cut(rest, "/")
	if _, found := resource.ByName(name); !ok || !found {
		return ""
	}
	return "/dgate/api/v1/" + name
}
