package revocation

import (
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// remainder is a resource of a file without its revoked grants.
type remainder struct {
	hasRevocation bool            // if not, the resource stays as it is
	object        resource.Object // nil if the resource must not exist
	revoked       []grant         // empty if the revocation is only assumed
	listHolders   []resource.Key  // the domains whose manual lists it keeps
}

func remainderOf(obj resource.Object, revoked ...grant) remainder {
	return remainder{hasRevocation: true, object: obj, revoked: revoked}
}

// without takes the revoked grants out of a resource of a file. It does not modify listed.
func (l *ledger) without(listed resource.Object) (remainder, error) {
	stored, err := l.load(listed.Key())
	if err != nil {
		return remainder{}, err
	}

	switch listed := listed.(type) {
	case *resource.Secret:
		return l.secretWithout(listed, as[resource.Secret](stored))
	case *resource.Consumer:
		return l.consumerWithout(listed, as[resource.Consumer](stored))
	case *resource.Domain:
		return l.domainWithout(listed, as[resource.Domain](stored))
	}
	return l.credentialWithout(listed, stored)
}

// credentialWithout is [ledger.without] for a key or a token.
func (l *ledger) credentialWithout(listed, stored resource.Object) (remainder, error) {
	wanted := credentialOf(listed)
	live, err := l.credentialWithHash(wanted)
	if err != nil {
		return remainder{}, err
	}
	if live != nil {
		return l.withRestrictions(listed, live), nil
	}

	// A value that was only restricted stays away too once files have deleted it, because its limits are gone.
	revoked := slices.DeleteFunc(transitionOf(nil, listed).given, func(g grant) bool { return !l.isRevoked(g) })
	if len(revoked) == 0 {
		isHidden := l.keeper.Sealer == nil
		return remainder{hasRevocation: stored == nil && l.mayHaveRevokedValue(wanted.key, isHidden)}, nil
	}

	if stored == nil {
		if stored, err = l.formerCredential(revoked[0]); stored == nil || err != nil {
			return remainderOf(nil, revoked...), err
		}
	}
	return remainderOf(withValueOf(credentialOf(stored), listed), revoked...), nil
}

// withValueOf returns a listed key or token with the value that has replaced its own. The expiry belongs to the value.
// The files can still take rights from it, but add none.
func withValueOf(replacement *credential, listed resource.Object) resource.Object {
	merged := resource.Clone(listed)
	c := credentialOf(merged)
	if c.token != nil {
		c.token.Hash = replacement.hash
	} else {
		c.apiKey.Hash = replacement.hash
	}
	*c.expiresAt = *replacement.expiresAt
	c.limitRightsTo(replacement)
	return merged
}

// credentialWithHash returns the stored key or token that has the value of c under any name, or nil.
func (l *ledger) credentialWithHash(c *credential) (*credential, error) {
	var owner state.Record
	err := l.keeper.DB.View(func(r *state.Reader) (err error) {
		owner, _, err = r.ClaimOwner(c.key.Kind, c.key.Namespace, c.hash)
		return err
	})
	if err != nil {
		return nil, err
	}

	obj, err := decode(owner, l.keeper.Sealer)
	return credentialOf(obj), err
}

// withRestrictions gives a key or token the earlier expiry and the lesser rights that live has got by hand.
func (l *ledger) withRestrictions(listed resource.Object, live *credential) remainder {
	restricted := resource.Clone(listed)
	c := credentialOf(restricted)

	var revoked []grant
	if c.outlives(live) && l.isRevoked(c.grant(aspectExpiry)) {
		*c.expiresAt = *live.expiresAt
		revoked = append(revoked, c.grant(aspectExpiry))
	}
	if c.exceeds(live) && l.isRevoked(c.grant(aspectRights)) {
		c.limitRightsTo(live)
		revoked = append(revoked, c.grant(aspectRights))
	}

	if len(revoked) == 0 {
		return remainder{}
	}
	return remainderOf(restricted, revoked...)
}

func (l *ledger) secretWithout(listed, stored *resource.Secret) (_ remainder, err error) {
	isHidden := l.keeper.Sealer == nil || listed.Data == resource.Redacted
	if stored == nil && l.mayHaveRevokedValue(listed.Key(), isHidden) {
		return remainderOf(nil), nil
	}
	if isHidden {
		return remainder{}, nil
	}

	if stored == nil {
		if stored, err = l.inheritFromFormerSecret(listed); err != nil {
			return remainder{}, err
		}
	}
	if entries, _ := password.ParseHtpasswd(listed.Data); len(entries) > 0 {
		return l.htpasswdWithout(listed, stored), nil
	}
	return l.valueWithout(listed, stored), nil
}

// valueWithout is [ledger.without] for a secret that is no htpasswd file.
func (l *ledger) valueWithout(listed, stored *resource.Secret) remainder {
	value := newGrant(listed.Key(), aspectValue, listed.Data)
	switch {
	case !l.isRevoked(value):
		return remainder{}
	case stored == nil:
		return remainderOf(nil, value)
	case stored.Data == listed.Data:
		return remainder{}
	}
	return remainderOf(withData(listed, stored.Data), value)
}

// withData returns a copy of a secret with another value.
func withData(secret *resource.Secret, data string) *resource.Secret {
	changed := *secret
	changed.Data = data
	return &changed
}

func (l *ledger) consumerWithout(listed, stored *resource.Consumer) (remainder, error) {
	if listed.Suspended || (stored != nil && !stored.Suspended) {
		return remainder{}, nil
	}

	own := grant{scope: listed.Key()}
	isByHand := l.isRevoked(own)
	if stored != nil && !l.fates[own].isKnown() {
		// The suspension has left the history. It would have a record if it was manual, and files had the consumer.
		hasFile, err := l.keeper.hasFile(stored)
		if err != nil {
			return remainder{}, err
		}
		isByHand = !hasFile
	}
	if !isByHand {
		return remainder{}, nil
	}

	suspended := *listed
	suspended.Suspended = true
	return remainderOf(&suspended, own), nil
}

// hasFile reports whether a stored resource is known to be in resource files.
func (k Keeper) hasFile(stored resource.Object) (bool, error) {
	if stored.Metadata().Project != "" {
		return true, nil
	}
	return k.IsListed(stored.Key())
}

// WithRevocationsOf returns an earlier version of a consumer or domain with the suspension or the revocation lists of
// the current one, whoever has set them, and says which of the two it is. kept is nil if the earlier version lacks
// none.
func WithRevocationsOf(current, earlier resource.Object) (kept resource.Object, what string) {
	switch obj := resource.Clone(earlier).(type) {
	case *resource.Consumer:
		if as[resource.Consumer](current).Suspended && !obj.Suspended {
			obj.Suspended = true
			return obj, "the suspension"
		}
	case *resource.Domain:
		if lists, issuers := clientcert.KeepCRLs(as[resource.Domain](current), obj); len(issuers) > 0 {
			obj.ClientCRL = lists
			return obj, "the revocation list"
		}
	}
	return nil, ""
}
