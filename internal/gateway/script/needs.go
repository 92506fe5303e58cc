package script

import (
	"context"
)

// Needs is what hooks require of an upstream's response.
type Needs struct {
	ReadableEncoding bool // a content coding that they can decode
	Body             bool // they may read or replace the body
}

// Add includes the needs of a bundle. One that does not compile has none.
func (n *Needs) Add(ctx context.Context, b *Bundle) {
	if compiled, err := b.ensureCompiled(ctx); err == nil {
		n.ReadableEncoding = n.ReadableEncoding || compiled.readsResponseBody()
		n.Body = n.Body || compiled.bodies.Mentioned || len(compiled.bodies.DeclaredPatterns) > 0
	}
}
