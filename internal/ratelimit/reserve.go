package ratelimit

import "sync"

// reservations has the estimated cost of the requests in flight on this node. It is neither saved nor shared, so a node
// that stops leaves nothing reserved. Its keys have no period: a request is charged to the one in which it ends.
type reservations struct {
	mu   sync.Mutex
	keys map[Key]*reservation
}

// reservation is the sum of what is reserved in one counter.
type reservation struct {
	amount   int64
	released chan struct{} // nil unless a request is waiting
}

// Refusal is why [Limiter.Reserve] has reserved nothing.
type Refusal struct {
	// Claim is the index of the refused claim.
	Claim int
	// Decision is the decision about that claim. It passes if only other reservations are in the way.
	Decision
	// Released is closed when one of those reservations ends.
	Released <-chan struct{}
}

// Reserve sets the Cost of each claim aside in its counter, if the count and the reservations of each are below its
// limit. A claim asks for an amount from one counter; here, all must have the mode [ModePeekBelow]. The caller charges
// the actual cost, and then calls release once. If any claim is refused, nothing is reserved.
func (l *Limiter) Reserve(claims []Claim) (release func(), refusal *Refusal) {
	rs := &l.reservations
	rs.mu.Lock()
	defer rs.mu.Unlock()

	amounts := map[Key]int64{}
	for i := range claims {
		decision := l.Decide(&claims[i])
		key := claims[i].Key
		reserved := rs.keys[key]
		switch {
		case !decision.Pass:
			return nil, &Refusal{Claim: i, Decision: decision}
		case claims[i].Cost == 0: // nothing to reserve
		case reserved != nil && reserved.amount >= int64(decision.Left):
			// Other requests have reserved all that is left.
			if reserved.released == nil {
				reserved.released = make(chan struct{})
			}
			// Keep looking, because a later claim may be over its limit, and then waiting would be useless.
			refusal = &Refusal{Claim: i, Decision: decision, Released: reserved.released}
		default:
			amounts[key] = int64(claims[i].Cost)
		}
	}
	if refusal != nil {
		return nil, refusal
	}

	rs.add(amounts)
	return func() { rs.release(amounts) }, nil
}

// add reserves an amount in each of some counters. The caller holds rs.mu.
func (rs *reservations) add(amounts map[Key]int64) {
	if rs.keys == nil {
		rs.keys = map[Key]*reservation{}
	}
	for key, amount := range amounts {
		if rs.keys[key] == nil {
			rs.keys[key] = new(reservation)
		}
		rs.keys[key].amount += amount
	}
}

// release ends a reservation, and wakes the requests that wait for it.
func (rs *reservations) release(amounts map[Key]int64) {
	rs.mu.Lock()
	defer rs.mu.Unlock()

	for key, amount := range amounts {
		r := rs.keys[key]
		if r.released != nil {
			close(r.released)
			r.released = nil
		}
		r.amount -= amount
		if r.amount == 0 {
			delete(rs.keys, key)
		}
	}
}
