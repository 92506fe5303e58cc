package adminext

import (
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// need is the permission that an endpoint requires. The zero value denies every request.
type need uint8

// The permissions that endpoints can require. If an endpoint accepts a token that is limited to some namespaces, it
// must not expose or change any other namespace.
const (
	_             need = iota
	free               // no token
	reads              // role read, in at least one namespace
	readsAll           // role read, in all namespaces
	writes             // role write, in at least one namespace
	writesAll          // role write, in all namespaces
	administrates      // role admin
)

// needed maps each permission to its minimum role and scope.
var needed = [...]Need{
	free: {}, reads: {Role: resource.RoleRead}, readsAll: {resource.RoleRead, true},
	writes: {Role: resource.RoleWrite}, writesAll: {resource.RoleWrite, true},
	administrates: {resource.RoleAdmin, true},
}

// needOf returns the permission required to read or change resources of a kind.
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

// needing returns a copy of m in which each endpoint requires at least the permission that needOf returns for kind. For
// example, all endpoints for the kind "token" require the admin role.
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

// rights are the caller's permissions.
type rights struct {
	// Author identifies the caller, as recorded in the history.
	Author     string   `json:"author"`
	Role       string   `json:"role"`
	Namespaces []string `json:"namespaces"`
	// Person is the email address or user name of a caller who logged in with single sign-on.
	Person string `json:"person,omitempty"`
	// Logout is the path that ends such a login.
	Logout string `json:"logout,omitempty"`

	token *resource.Token // the caller's stored token, or nil
}

func (a *rights) everywhere() bool { return slices.Contains(a.Namespaces, resource.Everywhere) }

// within reports whether the rights cover a namespace.
func (a *rights) within(namespace string) bool {
	return a.everywhere() || slices.Contains(a.Namespaces, namespace)
}

func forbidden(format string, args ...any) error {
	return refuse(http.StatusForbidden, resource.Unauthorized, format, args...)
}

// meet returns an error unless the rights satisfy n. [resource.RoleKeys] satisfies only free.
func (a *rights) meet(n need) error { return a.meetFor("this", n) }

func (a *rights) meetFor(what string, n need) error {
	least := needed[n]
	switch {
	case n == free:
		return nil
	case least.Role == "" || slices.Index(resource.Roles, a.Role) < slices.Index(resource.Roles, least.Role):
		return forbidden("%s needs the role %s, and %s has the role %s", what, least.Role, a.Author, a.Role)
	case least.Everywhere && !a.everywhere():
		grant := "token"
		if a.token == nil {
			grant = "role"
		}
		return forbidden("%s needs a %s for all namespaces, and %s is limited to %s", what, grant, a.Author, a.names())
	}
	return nil
}

func (a *rights) names() string { return strings.Join(a.Namespaces, ", ") }

// in returns an error if the caller may not access the namespace. The result does not reveal whether the namespace
// exists.
func (a *rights) in(namespace string) error {
	if a.within(namespace) {
		return nil
	}
	return forbidden(
		"%s is limited to the namespace %s and cannot access %q", a.Author, strings.Join(a.Namespaces, " or "),
		namespace,
	)
}

// see returns an error if the caller may not read a resource. The result does not reveal whether the resource exists.
func (a *rights) see(key resource.Key) error { return a.reach(key, false) }

func (a *rights) reach(key resource.Key, change bool) error {
	if a.Role == resource.RoleKeys && managedByKeys(key.Kind) {
		return a.in(key.Namespace)
	}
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
	case key.Namespace == "": // global resources require access to all namespaces
		return a.meet(readsAll)
	}
	return a.in(key.Namespace)
}

// showAccess responds with the caller's rights.
func showAccess(c *call) (*reply, error) {
	if path, ok := caddyhttp.GetVar(c.r.Context(), "dgate.logout").(*string); ok {
		c.rights.Logout = *path
	}
	return dataReply(http.StatusOK, c.rights), nil
}
