package request

import (
	"encoding/json"
	"hash/maphash"
	"net/http"
)

var identitySeed = maphash.MakeSeed() //nolint:gochecknoglobals // it never changes

// Authenticated records that a handler, given as a pointer, has verified a credential. The handler must call it before
// it sets the claims or the consumer.
func (s *State) Authenticated(verifier any) {
	s.verified, s.Realm = combine(s.Identity(), maphash.Comparable(identitySeed, verifier))|1, nil
}

// AddIdentity makes the named headers a part of the identity, such as those that forward_auth has copied.
func (s *State) AddIdentity(header http.Header, names []string) {
	var sum uint64 // does not depend on the order of the names
	for _, name := range names {
		for _, value := range header[name] {
			if value != "" {
				sum += maphash.Comparable(identitySeed, [2]string{name, value})
			}
		}
	}
	if sum != 0 {
		s.verified = combine(s.verified, sum) | 1
	}
}

// Identity returns a keyed hash of all verified claims and consumers and of the handlers that verified them, or 0 for
// an anonymous request. Names alone do not identify a user: they are optional, and unique only for one issuer.
func (s *State) Identity() uint64 {
	if s.verified == 0 {
		return 0
	}
	return combine(s.verified, combine(hashClaim(s.State.Claims), maphash.Bytes(identitySeed, s.State.Consumer)))
}

func combine(a, b uint64) uint64 { return maphash.Comparable(identitySeed, [2]uint64{a, b}) }

func hashClaim(claim any) (sum uint64) {
	switch v := claim.(type) {
	case map[string]any:
		for name, member := range v { // a sum does not depend on the order
			sum += combine(maphash.String(identitySeed, name), hashClaim(member))
		}
		return combine('{', sum)
	case []any:
		for _, item := range v {
			sum = combine(sum, hashClaim(item))
		}
		return combine('[', sum)
	case json.Number:
		return combine('0', maphash.String(identitySeed, string(v)))
	}
	return maphash.Comparable(identitySeed, claim)
}
