package state

import (
	"context"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Store holds documents and collections. Its errors have a code; see package resource. Reads use this node's local
// state without waiting for other nodes, and observe earlier writes through this Store.
type Store interface {
	// CatchUp waits until reads observe every write that any node had acknowledged before the call.
	CatchUp(ctx context.Context) error
	// Document returns a document, or nil and false if it does not exist. reader is the namespace of the calling
	// module. Document fails if the collection does not exist or is private to another namespace.
	Document(ctx context.Context, reader string, key Key) (*resource.Document, bool, error)
	// Documents reads the documents of a collection, ordered by id.
	Documents(ctx context.Context, reader string, page Page) ([]*resource.Document, error)
	// ChangeDocuments applies changes atomically. It returns the stored documents, with nil for deleted ones.
	ChangeDocuments(ctx context.Context, changes []Change) ([]*resource.Document, error)
	// DeleteDocument removes a document if the condition holds. A missing document is not an error.
	DeleteDocument(ctx context.Context, key Key, cond *Condition) error
	// Collection returns a collection. It fails if the collection does not exist or is private to another namespace.
	Collection(ctx context.Context, reader, namespace, name string) (*resource.Collection, error)
	// PutCollection creates or replaces a collection.
	PutCollection(ctx context.Context, c *resource.Collection) (*resource.Collection, error)
	// DeleteCollection removes a collection, which must exist and be empty.
	DeleteCollection(ctx context.Context, namespace, name string) error
}

// Key names a document.
type Key struct{ Namespace, Collection, ID string }

// Page selects a range of a collection's documents.
type Page struct {
	Namespace, Collection string
	// Prefix selects the documents whose IDs begin with it, and After those whose IDs sort after it. With either of
	// them, Offset must be 0.
	Prefix, After string
	// Offset is the number of documents to skip. Limit is the maximum number to return.
	Offset, Limit int
	// MaxBytes limits the total size of the returned documents' data. Exceeding it is an error.
	MaxBytes int64
	// Reserve, if it is set, is called with the parts of a large page's size before that is kept in memory.
	// It may wait, and cancels the context if there is no memory.
	Reserve func(size int)
}

// Change describes a write to one document.
type Change struct {
	Key
	// Data is the document's new JSON data.
	Data []byte
	// ExpiresAt is when the document expires. The zero time means never.
	ExpiresAt time.Time
	// Increment adds to the named numeric fields instead of replacing the data. Data is then the initial value for a
	// document that does not exist.
	Increment map[string]int64
	// Delete removes the document, which must exist.
	Delete bool
	// If is the precondition for the change, or nil for an unconditional change.
	If *Condition
}

// Condition is a precondition for a write.
type Condition struct {
	// Version is the expected version of the stored document; 0 means that it must not exist.
	Version uint64
}
