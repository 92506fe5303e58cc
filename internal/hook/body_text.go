package hook

import (
	"unicode/utf8"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// textReads detects a script that edits a body in another charset as if it were UTF-8. Reading alone is harmless,
// because the original bytes are passed on.
type textReads struct{ sawInvalidUTF8 bool }

// noteTextRead records that a script gets data as text or JSON.
func (t *textReads) noteTextRead(data []byte) {
	if !utf8.Valid(data) {
		t.sawInvalidUTF8 = true
	}
}

// warnIfLossy is called when a script replaces the body.
func (t *textReads) warnIfLossy(vm *js.VM) {
	if t.sawInvalidUTF8 {
		native.WarnOfLossyEdit(vm)
	}
}
