package certstore

import (
	"bytes"
	"context"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// hookedKeys calls afterSeal between the encryption of a value and its write.
type hookedKeys struct {
	Keys
	afterSeal func()
}

func (k hookedKeys) Seal(ctx context.Context, key resource.Key, field, plain string) (string, error) {
	defer k.afterSeal()
	return k.Keys.Seal(ctx, key, field, plain)
}

func TestStoreDuringRestore(t *testing.T) {
	t.Parallel()
	_, other := open(t)
	var backup bytes.Buffer
	if _, err := other.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}

	// The second attempt begins in a store that has been restored before.
	restoresLeft := 2
	plain, node := open(t)
	s := New(node, hookedKeys{Keys: plain.keys, afterSeal: func() {
		if restoresLeft == 0 {
			return
		}
		restoresLeft--
		if err := node.Restore(t.Context(), bytes.NewReader(backup.Bytes())); err != nil {
			t.Error(err)
		}
	}})

	const name = "certificates/local/a.test/a.test.key"
	store(t, s, name, "private")
	if got := load(t, s, name); got != "private" {
		t.Errorf("Load = %q, want %q", got, "private")
	}
	if restoresLeft != 0 {
		t.Errorf("%d restores did not happen, want an attempt after each", restoresLeft)
	}
}
