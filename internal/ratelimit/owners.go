package ratelimit

import "time"

// The owner of an ID is stored as two counters, which are shared and saved like any other: one says that the ID has an
// owner, and the other has the owner in its key.

// ownerWindow is how long an owner is kept. Messages do not say which pool a counter belongs to, so this unusual length
// identifies the pool for owners.
const ownerWindow = 30*24*time.Hour + windowParts*time.Nanosecond

func ownerKeys(namespace, id, user string) (owned, byUser Key) {
	owned = NewKey("owned", namespace, id)
	byUser = NewKey("owner", namespace, id, user)
	byUser[0] = owned[0] // in one shard, they are evicted together
	return owned, byUser
}

// AddOwner records that some IDs belong to a user.
func (l *Limiter) AddOwner(namespace, user string, ids []string) {
	for _, id := range ids {
		owned, byUser := ownerKeys(namespace, id, user)
		for _, key := range []Key{byUser, owned} { // in this order, the user is never locked out in between
			const noBurstLimit = 0
			l.Decide(&Claim{Key: key, Rule: NewRule(MaxLimit, noBurstLimit, ownerWindow), Mode: ModeCharge, Cost: 1})
		}
	}
}

// OwnedByOther reports whether an ID is known to have owners, and user is not among them.
func (l *Limiter) OwnedByOther(namespace, id, user string) bool {
	var all, own tally
	owned, byUser := ownerKeys(namespace, id, user)
	l.addCounts(&all, owned, l.now())
	l.addCounts(&own, byUser, l.now())
	return all.sum > 0 && own.sum == 0
}

// Owns reports whether a user is known to be an owner of an ID.
func (l *Limiter) Owns(namespace, id, user string) bool {
	var own tally
	_, byUser := ownerKeys(namespace, id, user)
	l.addCounts(&own, byUser, l.now())
	return own.sum > 0
}
