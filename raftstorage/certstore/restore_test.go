package certstore

import (
	"bytes"
	"context"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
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

// backupOfOtherCluster returns a backup that has none of the data keys of the test's own store.
func backupOfOtherCluster(t *testing.T) []byte {
	t.Helper()
	_, other := open(t)
	var backup bytes.Buffer
	if _, err := other.Backup(t.Context(), &backup); err != nil {
		t.Fatal(err)
	}
	return backup.Bytes()
}

func TestStoreDuringRestore(t *testing.T) {
	t.Parallel()
	backup := backupOfOtherCluster(t)

	// The second attempt begins in a store that has been restored before.
	restoresLeft := 2
	plain, node := open(t)
	s := New(node, hookedKeys{Keys: plain.keys, afterSeal: func() {
		if restoresLeft == 0 {
			return
		}
		restoresLeft--
		if err := node.Restore(t.Context(), bytes.NewReader(backup)); err != nil {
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

// behindRestore is a follower that has not yet applied a restore. Until it catches up, the leader rejects its writes.
type behindRestore struct {
	*counting
	backup []byte // nil once it has caught up
}

func (n *behindRestore) Propose(ctx context.Context, ops ...state.Op) (state.Outcome, error) {
	if n.backup != nil {
		return state.Outcome{}, resource.Errorf(resource.PreconditionFailed, "a backup has been restored")
	}
	return n.counting.Propose(ctx, ops...)
}

func (n *behindRestore) Barrier(ctx context.Context) error {
	if n.backup == nil {
		return nil
	}
	backup := bytes.NewReader(n.backup)
	n.backup = nil
	return n.Restore(ctx, backup)
}

func TestStoreOnNodeBehindRestore(t *testing.T) {
	t.Parallel()
	plain, node := open(t)
	s := New(&behindRestore{counting: node, backup: backupOfOtherCluster(t)}, plain.keys)

	const name = "certificates/local/a.test/a.test.key"
	store(t, s, name, "private")
	if got := load(t, s, name); got != "private" {
		t.Errorf("Load = %q, want %q", got, "private")
	}
}
