package script

import (
	"context"
	"net/http"

	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/httpmsg"
)

// Needs is what hooks require of an upstream's response.
type Needs struct {
	Readable bool // a content coding that they can decode
	Whole    bool // the whole body
}

// Add includes the needs of a bundle, which may be nil. One that does not compile has none.
func (n *Needs) Add(ctx context.Context, b *Bundle) {
	if b == nil {
		return
	}
	if u, err := b.load(ctx); err == nil {
		n.Readable, n.Whole = n.Readable || u.prog.Has(hook.ResponseModifier), n.Whole || u.whole
	}
}

// Apply changes an upstream request as the gateway does for such hooks.
func (n *Needs) Apply(r *http.Request) {
	if n.Readable {
		httpmsg.AcceptReadable(r.Header)
	}
	if n.Whole && askWhole(r) {
		r.Method = http.MethodGet
	}
}
