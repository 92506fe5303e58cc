package clientcert

import "slices"

// LostCRLs returns the names of the CAs that v trusts, but of which it lacks a list, or has an older version than
// before. Either verifier may be nil. Missing serial numbers would prove nothing, because CAs drop those that have
// expired.
func (v *Verifier) LostCRLs(before *Verifier) (issuers []string) {
	if v == nil || before == nil || before.lists.Value() == "" || v.lists == before.lists {
		return nil
	}

	isLost := func(list *CRL) bool { return !v.trust().replaces(list, before.trust()) }
	for _, ca := range v.CAs() {
		if slices.ContainsFunc(before.trust().listsOf(ca.publicKey), isLost) {
			issuers = append(issuers, ca.Subject)
		}
	}
	return issuers
}

// replaces reports whether t has a list of before, or one that takes its place. Base lists, deltas and partitions
// complement each other (RFC 5280, sections 5.2.4 and 5.2.5), so the newest list of a CA does not suffice.
func (t *trust) replaces(old *CRL, before *trust) bool {
	for _, list := range t.listsOf(old.signerKey) {
		if old.isSupersededBy(list) {
			return true
		}
		if list.isOlderThan(old) || (list.isDelta && !old.isDelta) {
			continue
		}

		// A CA that moves or divides its list gives it another distribution point. Partitions have no serial numbers
		// in common, so one that is still listed shows such a move.
		continuesOld := len(old.serials) == 0 || t.repeatsSerialOf(old)
		if !before.hasList(*list) && continuesOld {
			return true
		}
	}
	return false
}

// listsOf returns the lists that a public key has signed.
func (t *trust) listsOf(signerKey string) (lists []*CRL) {
	for i := range t.crls {
		if t.crls[i].signerKey == signerKey {
			lists = append(lists, &t.crls[i])
		}
	}
	return lists
}

// repeatsSerialOf reports whether a list of the same signer as old has one of its serial numbers.
func (t *trust) repeatsSerialOf(old *CRL) bool {
	for _, list := range t.listsOf(old.signerKey) {
		for serial := range old.serials {
			if list.serials[serial] {
				return true
			}
		}
	}
	return false
}

// isSupersededBy reports whether other is at least as recent, and speaks for all the certificates that c does.
func (c *CRL) isSupersededBy(other *CRL) bool {
	isAsComplete := (c.isDelta || !other.isDelta) && (other.partition == "" || other.partition == c.partition)
	return isAsComplete && !other.isOlderThan(c)
}

func (c *CRL) isOlderThan(other *CRL) bool {
	if c.ThisUpdate.Equal(other.ThisUpdate) && c.number != nil && other.number != nil {
		return c.number.Cmp(other.number) < 0 // a script can issue two lists in one second
	}
	return c.ThisUpdate.Before(other.ThisUpdate)
}
