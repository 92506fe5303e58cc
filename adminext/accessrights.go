package adminext

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// need is what a request must be allowed to do. The zero value is what nobody may.
type need uint8

// What endpoints need. Those for some namespaces answer with nothing of others, and change nothing there.
const (
	_             need = iota
	free               // no token
	reads              // the role read, for some namespaces
	readsAll           // for all of them
	writes             // the role write, for some namespaces
	writesAll          // for all of them
	administrates      // the role admin
)

// needed has the least role for each, and whether it must be for all namespaces.
var needed = [...]Need{
	free: {}, reads: {Role: resource.RoleRead}, readsAll: {resource.RoleRead, true},
	writes: {Role: resource.RoleWrite}, writesAll: {resource.RoleWrite, true}, administrates: {resource.RoleAdmin, true},
}

// needOf is what it takes to read the resources of a kind, or to change them.
func needOf(kind string, change bool) need {
	switch {
	case kind == "token":
		return administrates
	case !change:
		return reads
	case kind == "namespace", kind == "domain": // a domain can take hosts away from other namespaces
		return writesAll
	}
	return writes
}

// needing are the endpoints of a kind, with what that needs where it is more.
func (m methods) needing(kind string) methods {
	all := methods{}
	for method, e := range m {
		if e.need != 0 {
			e.need = max(e.need, needOf(kind, e.need >= writes))
		}
		all[method] = e
	}
	return all
}

// rights are what whoever sends a request may do.
type rights struct {
	// Author is who it is, as in the history.
	Author     string   `json:"author"`
	Role       string   `json:"role"`
	Namespaces []string `json:"namespaces"`

	token *resource.Token // nil for those who have no stored one
}

func (a *rights) everywhere() bool { return slices.Contains(a.Namespaces, resource.Everywhere) }

// within tells whether the rights are for a namespace.
func (a *rights) within(namespace string) bool {
	return a.everywhere() || slices.Contains(a.Namespaces, namespace)
}

func forbidden(format string, args ...any) error {
	return refuse(http.StatusForbidden, resource.Unauthorized, format, args...)
}

// meet refuses what needs more than the rights.
func (a *rights) meet(n need) error { return a.meetFor("this", n) }

func (a *rights) meetFor(what string, n need) error {
	least := needed[n]
	switch {
	case n == free:
		return nil
	case least.Role == "" || slices.Index(resource.Roles, a.Role) < slices.Index(resource.Roles, least.Role):
		return forbidden("%s needs the role %s, and %s has the role %s", what, least.Role, a.Author, a.Role)
	case least.Everywhere && !a.everywhere():
		return forbidden("%s needs a token for all namespaces, and %s is limited to %s", what, a.Author, a.names())
	}
	return nil
}

func (a *rights) names() string { return strings.Join(a.Namespaces, ", ") }

// in refuses another namespace, whether it exists or not.
func (a *rights) in(namespace string) error {
	if a.within(namespace) {
		return nil
	}
	return forbidden("%s is limited to the namespace %s and cannot access %q", a.Author, strings.Join(a.Namespaces, " or "), namespace)
}

// see refuses to show a resource, whether it exists or not.
func (a *rights) see(key resource.Key) error { return a.reach(key, false) }

func (a *rights) reach(key resource.Key, change bool) error {
	what := "this"
	if change {
		what = "a change of " + key.String()
	}
	if err := a.meetFor(what, needOf(key.Kind, change)); err != nil {
		return err
	}
	switch {
	case key.Kind == "namespace":
		return a.in(key.Name)
	case key.Namespace == "": // what has none is for those who are for all
		return a.meet(readsAll)
	}
	return a.in(key.Namespace)
}

// showAccess tells whoever asks what they may do.
func showAccess(c *call) (*reply, error) {
	return dataReply(http.StatusOK, c.rights, nil), nil
}
