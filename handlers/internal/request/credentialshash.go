package request

import (
	"hash/maphash"
	"net/http"
)

// sessionSuffixes end the names of further headers by which an application may know its user.
var sessionSuffixes = []string{
	"cookie", "session", "session-id", "session_id", "sessionid", "authentication", "credential", "credentials",
}

// MayCarryCredential reports whether a request header is Cookie, or has a name like that of a credential or a session.
func MayCarryCredential(name string) bool {
	return hasAnySuffix(name, sessionSuffixes) || isCredentialName(name, nil)
}

// CredentialsHash returns a keyed hash of the headers that [MayCarryCredential], or 0 if h has none.
func CredentialsHash(h http.Header) uint64 {
	var sum uint64 // does not depend on the order of the names
	for name, values := range h {
		if len(values) == 0 || !MayCarryCredential(name) {
			continue
		}

		hash := maphash.String(identitySeed, name)
		for _, value := range values {
			hash = combineHashes(hash, maphash.String(identitySeed, value))
		}
		sum += hash
	}
	return sum
}
