package resource

import (
	"encoding/json"
	"errors"
	"strings"
	"time"
	"unicode/utf8"
)

var documentKind = Kind{
	Name: "document", Plural: "documents", Aliases: []string{"doc"}, Scope: InCollection, MaxBody: defaultMaxBody,
	Help: "JSON data with an id, in a collection.",
	New:  func() Object { return new(Document) },
	Examples: map[string][]string{
		"create": {`alice collection=users data:='{"age":42}'`, "alice collection=users data@=alice.json"},
		"set":    {`alice collection=users data:='{"age":43}'`},
		"delete": {"alice collection=users", "--all collection=users"},
		"list":   {"collection=users --limit 20 --offset 40", "collection=orders --prefix ada/ --after ada/17"},
		"get":    {"alice collection=users"},
	},
	Stage: StageLast, AlwaysCopiedToTestRuns: true,
}

// MaxDocumentSize bounds the data of a document, in bytes of compact JSON.
const MaxDocumentSize = 1 << 20

// MaxIDLength is the length of the longest id of a document, in bytes.
const MaxIDLength = 256

// Document is data that modules store. Its fields are described by their help tags. The data keeps the order of its
// keys and the digits of its numbers. Everything else is normalized; see [canonicalJSON].
type Document struct {
	ID         string          `json:"id" dgate:"required" help:"Id of the document, unique in its collection: up to 256 bytes without control characters."`
	Collection string          `json:"collection" dgate:"required" help:"Collection of the document."`
	Namespace  string          `json:"namespace" dgate:"default=default" help:"Namespace of the collection."`
	Data       json.RawMessage `json:"data" dgate:"required,quiet" help:"Any JSON that matches the schema of the collection."`
	ExpiresAt  Time            `json:"expiresAt,omitzero" help:"Expiry time, at which the document is removed. Without it, the document is kept until deleted."`
	Baseline   Baseline        `json:"-"`
	Meta       `json:"-"`
}

// NewDocument returns the document with the given key, and with data as its field data. It fails with the code
// bad_request if data is not well-formed JSON. It does not validate the document.
func NewDocument(key Key, data []byte) (*Document, error) {
	if err := checkWellFormed(data); err != nil {
		return nil, err
	}
	d := &Document{Data: data}
	d.SetKey(key)
	return d, nil
}

// DocumentNamePrefix returns the prefix that the key names of all documents in a collection share.
func DocumentNamePrefix(collection string) string { return collection + "/" }

// Key implements [Object]. The name in the key is the collection, a slash and the ID.
func (d *Document) Key() Key {
	return Key{Kind: "document", Namespace: d.Namespace, Name: documentName(d.Collection, d.ID)}
}

// SetKey implements [Object].
func (d *Document) SetKey(k Key) {
	d.Namespace = k.Namespace
	d.Collection, d.ID = splitDocumentName(k.Name)
}

// Validate implements [Object]. It does not check the data against the schema; [Collection.CheckDocument] does.
func (d *Document) Validate() error {
	errs := []error{checkID(d.ID), checkName("collection", d.Collection), checkName("namespace", d.Namespace)}
	if len(d.Data) == 0 {
		return errors.Join(append(errs, Invalid("data", "", "is required"))...)
	}

	compact, err := normalizeJSON("data", d.Data, MaxDocumentSize)
	if err != nil {
		return errors.Join(append(errs, err)...)
	}
	d.Data = compact
	return errors.Join(errs...)
}

// Expires implements [Expirer].
func (d *Document) Expires() time.Time { return d.ExpiresAt.Time }

// References implements [Object]. The collection refers to the namespace already.
func (d *Document) References() []Reference {
	return []Reference{
		{Field: "collection", Target: Key{Kind: "collection", Namespace: d.Namespace, Name: d.Collection}},
	}
}

// documentName returns the name in a document's key. No collection has a slash in its name, so the first slash
// separates the two parts, and the ID may have more. An invalid collection name with a slash is left out, so that the
// result is an invalid key, and not that of another document.
func documentName(collection, id string) string {
	if strings.Contains(collection, "/") {
		collection = ""
	}
	return DocumentNamePrefix(collection) + id
}

func splitDocumentName(name string) (collection, id string) {
	collection, id, _ = strings.Cut(name, "/")
	return collection, id
}

// checkID validates the ID of a document.
func checkID(id string) error {
	switch {
	case id == "":
		return Invalid("id", "", "is required")
	case len(id) > MaxIDLength:
		return Invalid("id", id, "must not be longer than %d bytes", MaxIDLength)
	case !utf8.ValidString(id):
		return Invalid("id", "", "must be valid UTF-8")
	case id == "." || id == "..":
		return Invalid("id", id, "must not be . or .., which URL normalization removes")
	case strings.ContainsFunc(id, isControl):
		return Invalid("id", "", "must not have control characters")
	}
	return nil
}

// isControl reports whether r is a C0 or C1 control character, or DEL.
func isControl(r rune) bool { return r < ' ' || (r >= 0x7f && r < 0xa0) }

var _ Expirer = (*Document)(nil)
