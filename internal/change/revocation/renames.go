package revocation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/auth/password"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Files rename a resource by deleting it and creating another. The new one takes over the revocations of the old one,
// and what has replaced the revoked values there.

// formerCredential returns the stored key or token that has lost a revoked grant, if files are deleting it.
func (l *ledger) formerCredential(revoked grant) (resource.Object, error) {
	holder := l.fates[revoked].holder
	if !l.isBeingDeleted(holder) {
		return nil, nil
	}
	return l.load(holder)
}

// inheritFromFormerSecret lets a new secret take over the revocations of another one that has lost the same values, and
// returns that one, if it is stored. Secrets may well have equal values, so except for the lines of an htpasswd file,
// files must be deleting it.
func (l *ledger) inheritFromFormerSecret(listed *resource.Secret) (former *resource.Secret, _ error) {
	entries, _ := password.ParseHtpasswd(listed.Data)
	for _, holder := range l.secretsWithRevocations(listed.Namespace) {
		if holder == listed.Key() || (len(entries) == 0 && !l.isBeingDeleted(holder)) {
			continue
		}

		var inherits bool
		for _, g := range secretGrants(listed) {
			if l.isRevoked(grant{scope: holder, digest: g.digest}) {
				l.fates[g] = fate{holder: listed.Key(), isByHand: true}
				inherits = true
			}
		}
		if inherits && former == nil {
			stored, err := l.load(holder)
			if err != nil {
				return nil, err
			}
			former = as[resource.Secret](stored)
		}
	}
	return former, nil
}

// secretsWithRevocations returns the secrets of a namespace that have lost a value by hand, in order.
func (l *ledger) secretsWithRevocations(namespace string) []resource.Key {
	if l.revokedSecrets == nil {
		l.revokedSecrets = map[resource.Key]bool{}
		for g, fate := range l.fates {
			if g.scope.Kind == "secret" && fate.isByHand {
				l.revokedSecrets[g.scope] = true
			}
		}
	}

	isElsewhere := func(key resource.Key) bool { return key.Namespace != namespace }
	keys := slices.DeleteFunc(slices.Collect(maps.Keys(l.revokedSecrets)), isElsewhere)
	slices.SortFunc(keys, func(a, b resource.Key) int { return cmp.Compare(a.Name, b.Name) })
	return keys
}

// inheritSuspensions passes a manual suspension on to a new consumer to which files move a key of the suspended one.
func (l *ledger) inheritSuspensions(listed []resource.Object) error {
	for _, obj := range listed {
		key := as[resource.APIKey](obj)
		if key == nil {
			continue
		}
		heir := resource.Key{Kind: "consumer", Namespace: key.Namespace, Name: key.Consumer}
		if stored, isListed := l.stored[heir]; stored != nil || !isListed {
			continue
		}

		live, err := l.credentialWithHash(credentialOf(key))
		if err != nil {
			return err
		}
		if live == nil {
			continue
		}

		former := resource.Key{Kind: "consumer", Namespace: key.Namespace, Name: live.apiKey.Consumer}
		if l.isRevoked(grant{scope: former}) {
			l.fates[grant{scope: heir}] = fate{holder: heir, isByHand: true}
		}
	}
	return nil
}
