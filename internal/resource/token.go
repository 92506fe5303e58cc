package resource

import (
	"errors"
	"slices"
	"strings"
)

var tokenKind = Kind{
	Name:         "token",
	Plural:       "tokens",
	Scope:        Global,
	IsCredential: true,
	MaxBody:      defaultMaxBody,
	Help:         "A bearer token for the admin API, with a role (RBAC). Only its hash is stored.",
	New:          func() Object { return &Token{Namespaces: []string{AllNamespaces}} },
	Examples: map[string][]string{
		"create": {"ci role=write namespaces=shop expiresAt=2030-12-31", "ada role=admin"},
		"set":    {"ci expiresAt=2030-12-31"},
	},
}

// The roles of tokens. Each includes the rights of those before it.
const (
	RoleRead  = "read"
	RoleWrite = "write"
	RoleAdmin = "admin"
)

// Roles lists the roles in ascending order of rights.
var Roles = []string{RoleRead, RoleWrite, RoleAdmin}

// RoleKeys manages consumers and their keys. It is not one of the ordered [Roles], because it can read nothing else.
const RoleKeys = "keys"

// AllNamespaces stands for all namespaces.
const AllNamespaces = "*"

// Token is a token of the admin API. Its fields are described by their help tags.
type Token struct {
	Name       string   `json:"name" dgate:"required" help:"Name of the token, recorded in the change history. Generated tokens include it: dgate_<name>_…"`
	Role       string   `json:"role" dgate:"required,choices=read|write|admin|keys" help:"Role of the token: read, write, admin, or keys for only consumers and their keys."`
	Namespaces []string `json:"namespaces" dgate:"default=*" help:"Namespaces that the role applies to, or * for all. The admin role requires *."`
	Hash       string   `json:"hash,omitempty" help:"SHA-256 of the token, as 64 hexadecimal digits. Required unless value is given."`
	Value      string   `json:"value,omitempty" dgate:"secret" help:"Plaintext token of at least 16 characters, instead of hash. Never stored or returned."`
	ExpiresAt  Time     `json:"expiresAt,omitzero" help:"Expiry time. Without it, the token is valid until deleted."`
	Tags       []string `json:"tags,omitempty" help:"Free-form labels."`
	Meta       `json:"-"`

	Guessable bool `json:"-"` // Validate has hashed a value such as $TOKEN; see [IsUnexpandedReference]
}

// Key implements [Object].
func (t *Token) Key() Key { return Key{Kind: "token", Name: t.Name} }

// SetKey implements [Object].
func (t *Token) SetKey(key Key) { t.Name = key.Name }

// Validate implements [Object]. It replaces a plaintext value with its hash.
func (t *Token) Validate() error {
	t.Tags = withoutDuplicates(t.Tags)
	errs := append(checkTags(t.Tags), checkName("name", t.Name))
	errs = append(errs, t.CheckRights()...)
	t.Guessable = t.Guessable || IsUnexpandedReference(t.Value)
	errs = append(errs, hashValueAndCheck("token", &t.Hash, &t.Value)...)
	return errors.Join(errs...)
}

// CheckRights validates the role and the namespaces of the token. It also removes duplicates from the namespaces.
func (t *Token) CheckRights() (errs []error) {
	roles := append(slices.Clone(Roles), RoleKeys)
	switch {
	case t.Role == "":
		errs = append(errs, Invalid("role", "", "is required: %s", strings.Join(roles, ", ")))
	case !slices.Contains(roles, t.Role):
		errs = append(errs, Invalid("role", t.Role, "must be one of %s", strings.Join(roles, ", ")))
	}

	t.Namespaces = withoutDuplicates(t.Namespaces)
	switch {
	case t.CoversAllNamespaces():
		return errs
	case len(t.Namespaces) == 0:
		return append(errs, Invalid("namespaces", "", "must name a namespace, or %s for all", AllNamespaces))
	case t.Role == RoleAdmin:
		return append(errs, Invalid(
			"namespaces", "", "must be %s for the admin role, which is cluster-wide", AllNamespaces,
		))
	}

	for i, name := range t.Namespaces {
		if name == AllNamespaces {
			errs = append(errs, Invalid(
				indexPath("namespaces", i), name, "means all namespaces and cannot be combined with others",
			))
		} else {
			errs = append(errs, checkName(indexPath("namespaces", i), name))
		}
	}
	return errs
}

// CoversAllNamespaces reports whether the token is for all namespaces.
func (t *Token) CoversAllNamespaces() bool {
	return slices.Equal(t.Namespaces, []string{AllNamespaces})
}

// References implements [Object]. A token refers to its namespaces, so that it cannot outlive one and then apply to a
// new namespace of the same name.
func (t *Token) References() (refs []Reference) {
	if t.CoversAllNamespaces() {
		return nil
	}
	for i, name := range t.Namespaces {
		refs = append(refs, Reference{Field: indexPath("namespaces", i), Target: Key{Kind: "namespace", Name: name}})
	}
	return refs
}

// Claims implements [Object].
func (t *Token) Claims() []Claim { return hashClaim(t.Hash) }
