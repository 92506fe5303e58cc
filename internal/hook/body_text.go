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

// wouldLose reports whether a new body has characters that reading the old one has destroyed. One that does not depend
// on them, such as an error page, is harmless.
func (t *textReads) wouldLose(newBody []byte) bool {
	return t.sawInvalidUTF8 && native.HasReplacementCharacter(newBody)
}

// refuseLoss throws if [textReads.wouldLose].
func (t *textReads) refuseLoss(vm *js.VM, newBody []byte) {
	if t.wouldLose(newBody) {
		vm.Throw(native.ErrLossyEdit)
	}
}
