package request

import (
	"encoding/json"
	"hash/maphash"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/auth/identity"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

var identitySeed = maphash.MakeSeed() //nolint:gochecknoglobals // it never changes

const userIDPlaceholder = policyinfo.UserPrefix + "id"

// SetIdentity records that a handler, given as a pointer, has verified a credential. Nothing else writes the identity
// of a request. A user keeps the consumer of an earlier API key, and a consumer the claims of an earlier user.
func SetIdentity(r *http.Request, verifier any, who identity.Identity) {
	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		setUserPlaceholders(repl, who)
	}

	s := StateOf(r)
	// The lowest bit is set because 0 means anonymous.
	s.verifiedHash = combineHashes(s.IdentityHash(), maphash.Comparable(identitySeed, verifier)) | 1

	if who.Claims == nil {
		who.Claims = s.Script.Identity.Claims
	}
	if who.Consumer == nil {
		who.Consumer = s.Script.Identity.Consumer
	}
	s.Script.Identity = who
}

// setUserPlaceholders updates {http.auth.user.*}. Claims are looked up on demand, so a later token replaces them all.
// Static values, such as the plan of an API key, stay unless the token has a claim of the same name.
func setUserPlaceholders(repl *caddy.Replacer, who identity.Identity) {
	for claim, value := range who.Claims {
		if _, isObject := value.(map[string]any); value != nil && !isObject {
			// Delete an earlier static value, which would hide the claim.
			repl.Delete(policyinfo.UserPrefix + claim)
		}
	}

	repl.Set(userIDPlaceholder, who.Subject)
	if c := who.Consumer; c != nil {
		repl.Set(policyinfo.UserPrefix+"plan", c.Plan)
		repl.Set(policyinfo.UserPrefix+"key", c.Key)
		repl.Set(policyinfo.UserPrefix+"tags", strings.Join(c.Tags, " "))
	}
}

// IdentityOf returns the identity of a request. Caddy's own authentication, such as basic_auth, sets only the
// placeholder {http.auth.user.id}, so the subject is read from there.
func IdentityOf(r *http.Request) identity.Identity {
	who := StateOf(r).Script.Identity
	if repl, ok := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer); ok {
		who.Subject, _ = repl.GetString(userIDPlaceholder)
	}
	return who
}

// AddHeadersToIdentity makes the named headers a part of the identity, such as those that forward_auth has copied.
func (s *State) AddHeadersToIdentity(header http.Header, names []string) {
	var sum uint64 // does not depend on the order of the names
	for _, name := range names {
		for _, value := range header[name] {
			if value != "" {
				sum += maphash.Comparable(identitySeed, [2]string{name, value})
			}
		}
	}

	if sum != 0 {
		s.verifiedHash = combineHashes(s.verifiedHash, sum) | 1
	}
}

// IdentityHash returns a keyed hash of all verified claims and consumers and of the handlers that verified them, or 0
// for an anonymous request. Names alone do not identify a user: they are optional, and unique only for one issuer.
func (s *State) IdentityHash() uint64 {
	if s.verifiedHash == 0 {
		return 0
	}
	sum := hashClaim(map[string]any(s.Script.Identity.Claims))
	if c := s.Script.Identity.Consumer; c != nil {
		sum = combineHashes(sum, maphash.Bytes(identitySeed, c.JSON))
		sum = combineHashes(sum, maphash.String(identitySeed, c.Key))
	}
	return combineHashes(s.verifiedHash, sum)
}

func combineHashes(a, b uint64) uint64 { return maphash.Comparable(identitySeed, [2]uint64{a, b}) }

// hashClaim hashes a decoded JSON value. Objects, lists and numbers are tagged, so that different types hash
// differently.
func hashClaim(claim any) (sum uint64) {
	switch v := claim.(type) {
	case map[string]any:
		for name, member := range v { // a sum does not depend on the order
			sum += combineHashes(maphash.String(identitySeed, name), hashClaim(member))
		}
		return combineHashes('{', sum)
	case []any:
		for _, item := range v {
			sum = combineHashes(sum, hashClaim(item))
		}
		return combineHashes('[', sum)
	case json.Number:
		return combineHashes('0', maphash.String(identitySeed, string(v)))
	}
	return maphash.Comparable(identitySeed, claim)
}
