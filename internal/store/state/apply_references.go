package state

import (
	"bytes"
	"iter"
	"maps"
	"slices"
	"strings"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// linkedKindOrder decides which kind a "cannot delete: ... still linked" error names when resources of several kinds
// refer to the deleted resource. Earlier kinds take precedence, and unlisted kinds come last.
var linkedKindOrder = []string{"route", "service", "module", "domain", "collection"}

// checkUnused records a failure if other resources still refer to the resource that e deletes.
func (p *plan) checkUnused(e *effect) error {
	allReferrers := func(*effect) bool { return true }
	kinds, err := p.remainingReferrerKinds(e, allReferrers)
	if err == nil && len(kinds) > 0 {
		p.addFailure(e.opIndex, e.key, resource.StillLinked(e.key, plural(kindToReport(kinds))))
	}
	return err
}

// remainingReferrerKinds returns the kinds of the resources that will still refer to the resource of e after the
// command. A referrer that the command itself touches is included only if include returns true for it. Expired
// referrers are skipped, and their deletion is added to the plan.
func (p *plan) remainingReferrerKinds(e *effect, include func(*effect) bool) (map[string]bool, error) {
	kinds, err := p.untouchedReferrerKinds(e.key)
	if err != nil {
		return nil, err
	}

	for _, other := range p.referrersInPlan(e.key) {
		if include(other) {
			kinds[other.key.Kind] = true
		}
	}
	return kinds, nil
}

// untouchedReferrerKinds returns the kinds of the stored resources that refer to target, and that the command does not
// touch. It adds the deletion of the expired ones that it meets to the plan.
func (p *plan) untouchedReferrerKinds(target resource.Key) (map[string]bool, error) {
	kinds := map[string]bool{}
	prefix := refPrefix(target)
	cursor := p.tx.Bucket(bucketRefs).Cursor()
	k, _ := cursor.Seek(prefix)
	for k != nil && bytes.HasPrefix(k, prefix) {
		referrer, ok := splitKey(k[len(prefix):])
		if !ok {
			return nil, damagedError(target, errMalformed)
		}
		touched, err := p.touchesOrExpires(referrer)
		if err != nil {
			return nil, err
		}
		if touched {
			k, _ = cursor.Next()
			continue
		}

		// One referrer per kind is enough. A zero byte follows the kind in each key, so 1 sorts after all of this kind.
		kinds[referrer.Kind] = true
		k, _ = cursor.Seek(slices.Concat(prefix, []byte(referrer.Kind+"\x01")))
	}
	return kinds, nil
}

// touchesOrExpires reports whether the plan touches the resource at key. If the resource has expired, it adds the
// resource's deletion to the plan and returns true.
func (p *plan) touchesOrExpires(key resource.Key) (bool, error) {
	if p.effectByKey[key] != nil {
		return true, nil
	}

	s, err := getStored(p.tx, key)
	if err != nil || s == nil || !s.expired(p.now) {
		return false, err
	}
	_, err = p.ensureEffect(key)
	return true, err
}

// referrersInPlan returns the resources in the plan that will refer to target after the command.
func (p *plan) referrersInPlan(target resource.Key) []*effect {
	if p.referrers == nil {
		p.referrers = map[resource.Key][]*effect{}
		for _, e := range p.effects {
			if e.new == nil {
				continue
			}
			for _, r := range e.new.refs {
				p.referrers[r.Target] = append(p.referrers[r.Target], e)
			}
		}
	}
	return p.referrers[target]
}

// splitKey parses a kind, a namespace and a name that are separated by zero bytes.
func splitKey(b []byte) (resource.Key, bool) {
	parts := bytes.Split(b, []byte{0})
	if len(parts) != 3 {
		return resource.Key{}, false
	}
	return resource.Key{Kind: string(parts[0]), Namespace: string(parts[1]), Name: string(parts[2])}, true
}

// kindToReport picks the kind to name in an error message; see linkedKindOrder.
func kindToReport(kinds map[string]bool) string {
	for _, name := range linkedKindOrder {
		if kinds[name] {
			return name
		}
	}
	names := slices.Collect(maps.Keys(kinds))
	return slices.Min(names)
}

func plural(kind string) string {
	if k, ok := resource.KindByName(kind); ok {
		return k.Plural
	}
	return kind + "s"
}

// checkClaims records a failure if e claims a value that must be unique, such as a route's method and path, and another
// resource already holds it. Conflicts in the same field with the same resource are combined into one failure.
func (p *plan) checkClaims(e *effect) {
	type conflict struct{ field, owner string }
	texts := map[conflict][]string{}
	var conflicts []conflict
	for _, c := range e.new.claims {
		owner, isTaken := p.claimOwner(e, c.Token)
		if !isTaken {
			continue
		}
		key := conflict{field: c.Field, owner: owner}
		if texts[key] == nil {
			conflicts = append(conflicts, key)
		}
		texts[key] = append(texts[key], c.Text)
	}

	for _, conflict := range conflicts {
		verb := "is"
		if len(texts[conflict]) > 1 {
			verb = "are"
		}
		p.addFailure(e.opIndex, e.key, resource.Invalid(conflict.field, "", "%s %s already claimed by %s %s",
			strings.Join(texts[conflict], ", "), verb, e.key.Kind, conflict.owner))
	}
}

// claimOwner returns the name of the resource, other than e, that will hold the unique value token
// ([resource.Claim.Token]) after the command. If the command stores several resources that claim token, the first of
// them gets it.
func (p *plan) claimOwner(e *effect, token string) (string, bool) {
	// A stored claim counts only if its owner is another resource, and the command leaves that resource unchanged.
	if name := p.tx.Bucket(bucketClaims).Get(claimKey(e.key, token)); name != nil {
		key := resource.Key{Kind: e.key.Kind, Namespace: e.key.Namespace, Name: string(name)}
		if p.effectByKey[key] == nil || (!p.effectByKey[key].changed() && key != e.key) {
			return key.Name, true
		}
	}

	// Otherwise look among the resources that the command stores.
	if p.claimed == nil {
		p.claimed = firstClaimants(p.effects)
	}
	if first := p.claimed[string(claimKey(e.key, token))]; first != nil && first != e {
		return first.key.Name, true
	}
	return "", false
}

// firstClaimants returns, by [claimKey], the first of the effects that stores a changed resource with that claim.
func firstClaimants(effects []*effect) map[string]*effect {
	claimants := map[string]*effect{}
	for _, e := range effects {
		if e.new == nil || !e.changed() {
			continue
		}
		for _, c := range e.new.claims {
			if k := string(claimKey(e.key, c.Token)); claimants[k] == nil {
				claimants[k] = e
			}
		}
	}
	return claimants
}

// addToIndexes adds a resource to the reference, claim and expiry indexes.
func addToIndexes(tx *bolt.Tx, key resource.Key, s *storedValue) error {
	return addAllToIndexes(tx, []*effect{{key: key, new: s}})
}

// indexEntry is a key and its value in an index bucket.
type indexEntry struct{ key, value []byte }

// addAllToIndexes adds the new value of each effect to the reference, claim, expiry and account indexes.
func addAllToIndexes(tx *bolt.Tx, effects []*effect) error {
	var refs, claims []indexEntry
	for _, e := range effects {
		for _, r := range e.new.refs {
			refs = append(refs, indexEntry{key: refKey(r.Target, e.key)})
		}
		for _, c := range e.new.claims {
			claims = append(claims, indexEntry{key: claimKey(e.key, c.Token), value: []byte(e.key.Name)})
		}
		if err := addToExpiryIndex(tx, e.key, e.new); err != nil {
			return err
		}
		if err := chargeAccounts(tx, e.key, e.new, 1); err != nil {
			return err
		}
	}

	if err := putSorted(tx.Bucket(bucketRefs), refs); err != nil {
		return err
	}
	return putSorted(tx.Bucket(bucketClaims), claims)
}

// putSorted sorts entries by key, and stores them. bbolt splits a leaf page only on commit, so unsorted inserts would
// keep shifting the entries of one growing page, which takes quadratic time.
func putSorted(bucket *bolt.Bucket, entries []indexEntry) error {
	slices.SortStableFunc(entries, func(a, b indexEntry) int { return bytes.Compare(a.key, b.key) })
	for _, e := range entries {
		if err := bucket.Put(e.key, e.value); err != nil {
			return err
		}
	}
	return nil
}

// removeFromIndexes removes a resource from the reference, claim, expiry and account indexes.
func removeFromIndexes(tx *bolt.Tx, key resource.Key, s *storedValue) error {
	refs := tx.Bucket(bucketRefs)
	claims := tx.Bucket(bucketClaims)
	for _, r := range s.refs {
		if err := refs.Delete(refKey(r.Target, key)); err != nil {
			return err
		}
	}

	for _, c := range s.claims {
		if err := claims.Delete(claimKey(key, c.Token)); err != nil {
			return err
		}
	}
	if err := chargeAccounts(tx, key, s, -1); err != nil {
		return err
	}
	return removeFromExpiryIndex(tx, key, s)
}

// Referrers lists the resources that refer to target, ordered by kind, namespace and name. Iteration stops after an
// error.
func (r *Reader) Referrers(target resource.Key) iter.Seq2[resource.Key, error] {
	return func(yield func(resource.Key, error) bool) {
		prefix := refPrefix(target)
		cursor := r.tx.Bucket(bucketRefs).Cursor()
		for k, _ := cursor.Seek(prefix); k != nil && bytes.HasPrefix(k, prefix); k, _ = cursor.Next() {
			referrer, ok := splitKey(k[len(prefix):])
			if !ok {
				yield(resource.Key{}, damagedError(target, errMalformed))
				return
			}
			if !yield(referrer, nil) {
				return
			}
		}
	}
}
