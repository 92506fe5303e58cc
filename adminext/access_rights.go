package adminext

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// permission is the permission that an endpoint requires. The zero value denies every request.
type permission uint8

// The permissions that endpoints can require. If an endpoint accepts a token that is limited to some namespaces, it
// must not expose or change any other namespace.
const (
	_            permission = iota
	permPublic              // no token
	permRead                // role read, in at least one namespace
	permReadAll             // role read, in all namespaces
	permWrite               // role write, in at least one namespace
	permWriteAll            // role write, in all namespaces
	permAdmin               // role admin
)

// requirements maps each permission to its minimum role and scope.
var requirements = [...]Need{
	permPublic:   {},
	permRead:     {Role: resource.RoleRead},
	permReadAll:  {Role: resource.RoleRead, Everywhere: true},
	permWrite:    {Role: resource.RoleWrite},
	permWriteAll: {Role: resource.RoleWrite, Everywhere: true},
	permAdmin:    {Role: resource.RoleAdmin, Everywhere: true},
}

// permissionFor returns the permission required to read or change resources of a kind.
func permissionFor(kind string, isChange bool) permission {
	switch {
	case kind == "token":
		return permAdmin
	case !isChange:
		return permRead
	case kind == "namespace", kind == "domain": // a domain can take hosts away from other namespaces
		return permWriteAll
	}
	return permWrite
}

// withPermissionsOfKind returns a copy of m in which each endpoint requires at least the permission that
// [permissionFor] returns for kind. For example, all endpoints for the kind "token" require the admin role.
func (m methods) withPermissionsOfKind(kind string) methods {
	all := methods{}
	for method, e := range m {
		if e.requiredPermission != 0 { // zero denies every request, and must stay so
			e.requiredPermission = max(e.requiredPermission, permissionFor(kind, e.requiredPermission >= permWrite))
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

func (r *rights) coversAllNamespaces() bool {
	return slices.Contains(r.Namespaces, resource.AllNamespaces)
}

// coversNamespace reports whether the rights cover a namespace.
func (r *rights) coversNamespace(namespace string) bool {
	return r.coversAllNamespaces() || slices.Contains(r.Namespaces, namespace)
}

func forbidden(format string, args ...any) error {
	return errorWithStatus(http.StatusForbidden, resource.Unauthorized, format, args...)
}

// require returns an error unless the rights include perm. [resource.RoleKeys] includes only permPublic.
func (r *rights) require(perm permission) error { return r.requireFor("this", perm) }

// requireFor is like [rights.require], and names action as the subject of the error message.
func (r *rights) requireFor(action string, perm permission) error {
	minimum := requirements[perm]

	// resource.Roles is ordered from the lowest role to the highest.
	switch {
	case perm == permPublic:
		return nil
	case minimum.Role == "" || slices.Index(resource.Roles, r.Role) < slices.Index(resource.Roles, minimum.Role):
		return forbidden("%s needs the role %s, and %s has the role %s", action, minimum.Role, r.Author, r.Role)
	case minimum.Everywhere && !r.coversAllNamespaces():
		grant := "token"
		if r.token == nil {
			grant = "role"
		}
		return forbidden(
			"%s needs a %s for all namespaces, and %s is limited to %s", action, grant, r.Author, r.namespaceList(),
		)
	}
	return nil
}

func (r *rights) namespaceList() string { return strings.Join(r.Namespaces, ", ") }

// checkNamespace returns an error if the caller may not access the namespace. The result does not reveal whether the
// namespace exists.
func (r *rights) checkNamespace(namespace string) error {
	if r.coversNamespace(namespace) {
		return nil
	}
	return forbidden(
		"%s is limited to the namespace %s and cannot access %q", r.Author, strings.Join(r.Namespaces, " or "),
		namespace,
	)
}

// checkRead returns an error if the caller may not read a resource. The result does not reveal whether the resource
// exists.
func (r *rights) checkRead(key resource.Key) error { return r.checkResource(key, false) }

// checkResource returns an error if the caller may not read a resource or, if isChange is true, may not change it.
func (r *rights) checkResource(key resource.Key, isChange bool) error {
	if r.Role == resource.RoleKeys && isManagedByKeysRole(key.Kind) {
		return r.checkNamespace(key.Namespace)
	}

	action := "this"
	if isChange {
		action = "a change of " + key.String()
	}
	if err := r.requireFor(action, permissionFor(key.Kind, isChange)); err != nil {
		return err
	}

	switch {
	case key.Kind == "namespace":
		return r.checkNamespace(key.Name)
	case key.Namespace == "": // global resources require access to all namespaces
		return r.require(permReadAll)
	}
	return r.checkNamespace(key.Namespace)
}

// showAccess responds with the caller's rights.
func showAccess(c *call) (*reply, error) {
	c.rights.Logout = logoutPathOf(c.r)
	return dataReply(http.StatusOK, c.rights), nil
}
