package revocation

import (
	"cmp"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/auth/clientcert"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Revocation lists are no grants, because the certificates on them are not stored. Instead, the record of a domain has
// the lists that it last got by hand. So they outlast the domain, which files may rename, or delete and create again.

// listsOf returns a domain with only the fields that a record keeps, or nil if it has no lists. d may be nil.
func listsOf(d *resource.Domain) *resource.Domain {
	if d == nil || d.ClientCRL == "" {
		return nil
	}
	return &resource.Domain{ClientCA: d.ClientCA, ClientCRL: d.ClientCRL}
}

func listText(d *resource.Domain) string {
	if d == nil {
		return ""
	}
	return d.ClientCRL
}

// lacks reports whether d trusts the CA of one of the given lists, but has neither that list nor a successor.
func lacks(d, lists *resource.Domain) bool {
	_, issuers := clientcert.KeepCRLs(lists, d)
	return len(issuers) > 0
}

// setLists sets the lists in the record of a domain. lists may be nil.
func (s recordSet) setLists(holder resource.Key, lists *resource.Domain) {
	rec := s.recordOf(holder)
	rec.isEdited = rec.isEdited || listText(rec.lists) != listText(lists)
	rec.lists = lists
}

// holdersOfLists returns the domains of a namespace whose records have lists, in order.
func (s recordSet) holdersOfLists(namespace string) []resource.Key {
	holders := slices.DeleteFunc(slices.Collect(maps.Keys(s)), func(key resource.Key) bool {
		return key.Namespace != namespace || s[key].lists == nil
	})
	slices.SortFunc(holders, func(a, b resource.Key) int { return cmp.Compare(a.Name, b.Name) })
	return holders
}

// enterDomainEdit updates records for a manual change of a domain. before or after may be nil. revokes is false if the
// change only undoes one of files.
func (k Keeper) enterDomainEdit(records recordSet, before, after *resource.Domain, revokes bool) error {
	key := cmp.Or(before, after).Key()
	for _, holder := range records.holdersOfLists(key.Namespace) {
		lists := records[holder].lists
		dropsThem := after != nil && lacks(after, lists) && (before == nil || !lacks(before, lists))
		deletesThem := after == nil && revokes && holder == key
		if !dropsThem && !deletesThem {
			continue
		}

		// Another domain is responsible for its own lists, unless this one has taken them over from a deleted one.
		_, exists, err := k.DB.Get(holder)
		if err != nil {
			return err
		}
		if holder == key || !exists {
			records.setLists(holder, nil)
		}
	}

	if revokes && listText(after) != listText(before) {
		records.setLists(key, listsOf(after))
	}
	return nil
}

// domainWithout is [ledger.without] for a domain.
func (l *ledger) domainWithout(listed, stored *resource.Domain) (remainder, error) {
	merged := *listed
	var result remainder
	for _, holder := range l.lists.holdersOfLists(listed.Namespace) {
		// A list covers the namespace's other domains for as long as one has it.
		staysThere, err := l.survives(holder)
		if err != nil {
			return result, err
		}
		hasSameLists := stored != nil && stored.ClientCRL == listed.ClientCRL
		if staysThere && holder != listed.Key() && hasSameLists {
			continue
		}

		lists := l.lists[holder].lists
		if lacks(&merged, lists) {
			// A stored successor is as good, and keeping it is no change.
			if stored != nil && stored.ClientCRL != "" && !lacks(stored, lists) {
				merged.ClientCRL, _ = clientcert.KeepCRLs(stored, &merged)
			}
			merged.ClientCRL, _ = clientcert.KeepCRLs(lists, &merged)
			result = remainder{hasRevocation: true, object: &merged, listHolders: append(result.listHolders, holder)}
		}
	}
	return result, nil
}

// survives reports whether a resource is stored, and is not about to be deleted.
func (l *ledger) survives(key resource.Key) (bool, error) {
	stored, err := l.load(key)
	return stored != nil && !l.isBeingDeleted(key), err
}
