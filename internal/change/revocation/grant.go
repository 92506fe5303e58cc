package revocation

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// grant is one thing that a resource allows, and that can be revoked.
type grant struct {
	// scope is the resource's key. That of a key or token has no name, because its value works under any name.
	scope resource.Key
	// digest is empty for a consumer, whose grant is that it is not suspended.
	digest string
}

// These tell apart the grants of one resource. They are part of the stored digests.
const (
	aspectValue  = "value"  // the value works at all
	aspectExpiry = "expiry" // it works longer than it does now
	aspectRights = "rights" // it has more rights than it has now
)

func newGrant(key resource.Key, aspect, text string) grant {
	sum := sha256.Sum256([]byte(aspect + "\x00" + text))
	return grant{scope: scopeOf(key), digest: hex.EncodeToString(sum[:16])}
}

func scopeOf(key resource.Key) resource.Key {
	if key.Kind == "key" || key.Kind == "token" {
		key.Name = ""
	}
	return key
}

// Concerns reports whether something in a resource of this kind can be revoked.
func Concerns(kind string) bool {
	return slices.Contains([]string{"key", "token", "secret", "consumer", "domain"}, kind)
}

// transition is what a change of one resource does to its grants.
type transition struct{ revoked, given []grant }

func (t transition) isEmpty() bool { return len(t.revoked) == 0 && len(t.given) == 0 }

// transitionOf compares two versions of a resource, whose secrets are decrypted or redacted. Either may be nil.
// Domains have no grants; see lists.go.
func transitionOf(before, after resource.Object) transition {
	switch cmp.Or(before, after).(type) {
	case *resource.APIKey, *resource.Token:
		return credentialTransition(credentialOf(before), credentialOf(after))
	case *resource.Secret:
		return secretTransition(as[resource.Secret](before), as[resource.Secret](after))
	case *resource.Consumer:
		return consumerTransition(as[resource.Consumer](before), as[resource.Consumer](after))
	}
	return transition{}
}

// as returns obj as a *T, or nil if obj is nil.
func as[T any](obj resource.Object) *T {
	typed, _ := any(obj).(*T)
	return typed
}

// credential points to the fields of a key or token that decide what it allows.
type credential struct {
	key       resource.Key
	hash      string
	expiresAt *resource.Time

	// One of these is set.
	apiKey *resource.APIKey
	token  *resource.Token
}

// credentialOf returns nil unless obj is a key or a token.
func credentialOf(obj resource.Object) *credential {
	switch o := obj.(type) {
	case *resource.APIKey:
		return &credential{key: o.Key(), hash: o.Hash, expiresAt: &o.ExpiresAt, apiKey: o}
	case *resource.Token:
		return &credential{key: o.Key(), hash: o.Hash, expiresAt: &o.ExpiresAt, token: o}
	}
	return nil
}

func (c *credential) grant(aspect string) grant { return newGrant(c.key, aspect, c.hash) }

// outlives reports whether c expires later than other.
func (c *credential) outlives(other *credential) bool {
	if other.expiresAt.IsZero() {
		return false
	}
	return c.expiresAt.IsZero() || c.expiresAt.After(other.expiresAt.Time)
}

// exceeds reports whether c is a token with a right that other lacks.
func (c *credential) exceeds(other *credential) bool {
	if c.token == nil {
		return false
	}

	isMissing := func(namespace string) bool { return !slices.Contains(other.token.Namespaces, namespace) }
	hasMoreNamespaces := !other.token.CoversAllNamespaces() && slices.ContainsFunc(c.token.Namespaces, isMissing)
	return hasMoreNamespaces || !includesRole(other.token.Role, c.token.Role)
}

// limitRightsTo takes from a token the rights that other lacks. If they have no role or no namespace in common, it gets
// those of other.
func (c *credential) limitRightsTo(other *credential) {
	if !c.exceeds(other) {
		return
	}
	if !includesRole(other.token.Role, c.token.Role) {
		c.token.Role = other.token.Role
	}
	if other.token.CoversAllNamespaces() {
		return
	}

	isMissing := func(namespace string) bool { return !slices.Contains(other.token.Namespaces, namespace) }
	c.token.Namespaces = slices.DeleteFunc(slices.Clone(c.token.Namespaces), isMissing)
	if len(c.token.Namespaces) == 0 {
		c.token.Namespaces = other.token.Namespaces
	}
}

// includesRole reports whether role allows all that other does.
func includesRole(role, other string) bool {
	switch role {
	case other, resource.RoleAdmin:
		return true
	case resource.RoleWrite:
		return other != resource.RoleAdmin
	}
	return false
}

func credentialTransition(before, after *credential) (t transition) {
	if before != nil && after != nil && before.hash == after.hash {
		return restrictionTransition(before, after)
	}

	if before != nil {
		t.revoked = []grant{before.grant(aspectValue)}
	}
	if after != nil {
		t.given = []grant{after.grant(aspectValue), after.grant(aspectExpiry), after.grant(aspectRights)}
	}
	return t
}

// restrictionTransition compares two versions of a key or token with the same value.
func restrictionTransition(before, after *credential) (t transition) {
	switch {
	case before.outlives(after):
		t.revoked = append(t.revoked, before.grant(aspectExpiry))
	case after.outlives(before):
		t.given = append(t.given, before.grant(aspectExpiry))
	}

	switch {
	case before.exceeds(after):
		t.revoked = append(t.revoked, before.grant(aspectRights))
	case after.exceeds(before):
		t.given = append(t.given, before.grant(aspectRights))
	}
	return t
}

func secretTransition(before, after *resource.Secret) transition {
	if after != nil && after.Data == resource.Redacted { // the value stays, or is unknown
		return transition{}
	}

	had := secretGrants(before)
	has := secretGrants(after)
	return transition{revoked: missingFrom(has, had), given: missingFrom(had, has)}
}

// secretGrants returns a grant for each user of an htpasswd file, and one for any other value.
func secretGrants(secret *resource.Secret) (grants []grant) {
	if secret == nil || secret.Data == resource.Redacted {
		return nil
	}

	entries, _ := password.ParseHtpasswd(secret.Data)
	if len(entries) == 0 {
		return []grant{newGrant(secret.Key(), aspectValue, secret.Data)}
	}
	for _, entry := range entries {
		grants = append(grants, passwordGrant(secret.Key(), entry))
	}
	return grants
}

func passwordGrant(secret resource.Key, entry password.Entry) grant {
	return newGrant(secret, aspectValue, entry.Text())
}

// missingFrom returns those of all that kept lacks.
func missingFrom(kept, all []grant) []grant {
	isKept := make(map[grant]bool, len(kept))
	for _, g := range kept {
		isKept[g] = true
	}
	return slices.DeleteFunc(slices.Clone(all), func(g grant) bool { return isKept[g] })
}

func consumerTransition(before, after *resource.Consumer) transition {
	own := []grant{{scope: cmp.Or(before, after).Key()}}
	wasSuspended := before != nil && before.Suspended
	isSuspended := after != nil && after.Suspended

	switch {
	case isSuspended && !wasSuspended:
		return transition{revoked: own}
	case !isSuspended && (wasSuspended || before == nil): // a deleted consumer leaves its suspension behind
		return transition{given: own}
	}
	return transition{}
}
