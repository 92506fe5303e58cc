package resource

import "errors"

var apiKeyKind = Kind{
	Name: "key", Plural: "keys", Scope: InNamespace, IsCredential: true, MaxBody: defaultMaxBody,
	Help: "An API key that identifies a consumer to the key-auth policy. Only its hash is stored.",
	New:  func() Object { return new(APIKey) },
	Examples: map[string][]string{
		"create": {"consumer=ada", "laptop consumer=ada expiresAt=2030-12-31", "old consumer=ada value@=- < key.txt"},
		"set":    {"laptop expiresAt=2030-12-31"},
		"delete": {"laptop"},
		"get":    {"laptop"},
	},
	Stage: StageBulk, AlwaysCopiedToTestRuns: true,
}

// APIKey is a key of a consumer. Its fields are described by their help tags.
type APIKey struct {
	Name      string   `json:"name" dgate:"required,alias=id" help:"Name of the key, such as acme-prod: unique in the namespace, and not secret. Generated keys include it: dgate_<name>_…"`
	Namespace string   `json:"namespace" dgate:"default=default" help:"Namespace of the key and its consumer."`
	Consumer  string   `json:"consumer" dgate:"required" help:"Consumer that the key authenticates."`
	Hash      string   `json:"hash,omitempty" help:"SHA-256 of the key, as 64 hexadecimal digits. Required unless value is given."`
	Value     string   `json:"value,omitempty" dgate:"secret" help:"Plaintext key of at least 16 characters, instead of hash. Never stored or returned."`
	ExpiresAt Time     `json:"expiresAt,omitzero" help:"Expiry time. Without it, the key is valid until deleted."`
	Tags      []string `json:"tags,omitempty" help:"Free-form labels."`
	Meta      `json:"-"`

	Guessable bool `json:"-"` // Validate has hashed an [IsUnexpandedReference] value
}

// Key implements [Object].
func (k *APIKey) Key() Key { return Key{Kind: "key", Namespace: k.Namespace, Name: k.Name} }

// SetKey implements [Object].
func (k *APIKey) SetKey(key Key) { k.Namespace, k.Name = key.Namespace, key.Name }

// Validate implements [Object]. It replaces a plaintext value with its hash.
func (k *APIKey) Validate() error {
	k.Tags = withoutDuplicates(k.Tags)
	errs := append(checkNameNamespaceAndTags(k.Name, k.Namespace, k.Tags), checkName("consumer", k.Consumer))
	k.Guessable = k.Guessable || IsUnexpandedReference(k.Value)
	errs = append(errs, hashValueAndCheck("key", &k.Hash, &k.Value)...)
	return errors.Join(errs...)
}

// References implements [Object].
func (k *APIKey) References() []Reference {
	return []Reference{
		namespaceRef(k.Namespace),
		{Field: "consumer", Target: Key{Kind: "consumer", Namespace: k.Namespace, Name: k.Consumer}},
	}
}

// Claims implements [Object].
func (k *APIKey) Claims() []Claim { return hashClaim(k.Hash) }
