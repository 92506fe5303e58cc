package resource

import (
	"encoding/json"
	"errors"
)

var collectionKind = Kind{
	Name: "collection", Plural: "collections", Aliases: []string{"col"}, Scope: InNamespace, MaxBody: defaultMaxBody,
	Help:          "A set of documents that modules read and write, and the schema that they follow.",
	Fingerprinted: "schema and type",
	New:           func() Object { return &Collection{Visibility: Private, Type: TypeDocument} },
	Examples: map[string][]string{
		"create": {"users schema@=users.schema.json", `users schema:='{"type":"object"}' visibility=public`},
		"set":    {"users schema@=users.schema.json"},
	},
	AlwaysCopiedToTestRuns: true,
}

// The visibilities of collections.
const (
	// Private collections are for the modules of their namespace.
	Private = "private"
	// Public collections can be read by the modules of all namespaces.
	Public = "public"
)

// The types of collections. The original DGate had both names. Only collections of the type document can hold
// documents.
const (
	TypeDocument = "document"
	TypeFetcher  = "fetcher"
)

// MaxSchemaSize bounds the schema of a collection, in bytes.
const MaxSchemaSize = 128 << 10

// Collection is a set of documents. Its fields are described by their help tags.
type Collection struct {
	Name       string          `json:"name" dgate:"required" help:"Name of the collection."`
	Namespace  string          `json:"namespace" dgate:"default=default" help:"Namespace of the collection."`
	Schema     json.RawMessage `json:"schema,omitempty" dgate:"quiet" help:"JSON Schema (draft 2020-12 by default) that every document must match; without one, any JSON is valid. A new schema is accepted only if all stored documents match it."`
	Visibility string          `json:"visibility" dgate:"default=private,choices=private|public" help:"private: only modules in its namespace have access; public: modules in any namespace may read."`
	Type       string          `json:"type" dgate:"default=document" help:"Collection type: document. Cannot change while the collection has documents."`
	Tags       []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Meta       `json:"-"`
}

// Key implements [Object].
func (c *Collection) Key() Key {
	return Key{Kind: "collection", Namespace: c.Namespace, Name: c.Name}
}

// SetKey implements [Object].
func (c *Collection) SetKey(k Key) { c.Namespace, c.Name = k.Namespace, k.Name }

// Validate implements [Object].
func (c *Collection) Validate() error {
	c.Tags = withoutDuplicates(c.Tags)
	errs := checkNameNamespaceAndTags(c.Name, c.Namespace, c.Tags)
	errs = append(errs, c.checkSchema()...)
	errs = append(errs, normalizeEnum("visibility", &c.Visibility, "must be private or public", Private, Public))
	errs = append(errs, normalizeEnum("type", &c.Type, "must be document", TypeDocument, TypeFetcher))
	return errors.Join(errs...)
}

// checkSchema brings the schema into canonical form, and returns its errors.
func (c *Collection) checkSchema() []error {
	if errs := normalizeOptionalJSON("schema", &c.Schema, MaxSchemaSize); errs != nil || c.Schema == nil {
		return errs
	}

	// Taking the schema from the cache compiles it if necessary.
	s, err := documentSchemas.takeOrCompile(c.Schema)
	if err != nil {
		return []error{err}
	}
	documentSchemas.putBack(c.Schema, s)
	return nil
}

// References implements [Object].
func (c *Collection) References() []Reference { return []Reference{namespaceRef(c.Namespace)} }
