package jwt

import "encoding/json"

// WithoutCertificates returns a JSON Web Key Set without the certificates of its keys and their thumbprints. Signatures
// are verified without them, but go-jose rejects a key whose certificate Go cannot parse, such as one with a negative
// serial number. Any other document is returned as it is.
func WithoutCertificates(document []byte) []byte {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(document, &members); err != nil {
		return document
	}
	var keys []json.RawMessage
	if err := json.Unmarshal(members["keys"], &keys); err != nil {
		return document
	}

	for i, key := range keys {
		keys[i] = withoutCertificate(key)
	}

	// What was just decoded cannot fail to encode.
	members["keys"], _ = json.Marshal(keys)
	document, _ = json.Marshal(members)
	return document
}

// withoutCertificate is like [WithoutCertificates] for a single key.
func withoutCertificate(key json.RawMessage) json.RawMessage {
	var members map[string]json.RawMessage
	if err := json.Unmarshal(key, &members); err != nil {
		return key
	}

	delete(members, "x5c")
	delete(members, "x5t")
	delete(members, "x5t#S256")
	key, _ = json.Marshal(members) // it was just decoded
	return key
}
