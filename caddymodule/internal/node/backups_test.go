package node

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/store/backup"
	"github.com/dgate-io/caddy-dgate/raftstorage"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// A node that a recovery has left behind must not write the newest backups, because it misses all later changes.
func TestNoBackupWhenLeftBehind(t *testing.T) {
	mark.Long(t)
	secret := peer.NewSecret()
	open := func(dir string, join ...string) *raftstorage.Node {
		n := raftstorage.New(raftstorage.Config{
			Dir: dir, Cluster: &raftstorage.Cluster{Listen: "127.0.0.1:0", Secret: secret, Join: join},
		})
		if err := n.Open(t.Context()); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = n.Close(context.Background()) })
		return n
	}

	await := func(what string, done func() bool) {
		for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("timed out waiting for %s", what)
			}
		}
	}

	ready := func(n *raftstorage.Node) bool { // an empty store is the last reason that Ready checks
		return errors.Is(backupSource{n}.Ready(t.Context()), backup.ErrNothingToBackUp)
	}

	survivor, dir := open(t.TempDir()), t.TempDir()
	address := survivor.Status().Address
	lost := []*raftstorage.Node{open(dir, address), open(t.TempDir(), address)}
	await("three voters", func() bool {
		return ready(lost[0]) && lost[0].Status().FaultTolerance == 1 && survivor.Status().FaultTolerance == 1
	})

	for _, n := range lost {
		if err := n.Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	await("the loss of the leader", func() bool { return survivor.Status().Leader == "" })
	if !ready(survivor) {
		t.Error("the last copy of the data gets no backup")
	}
	before := survivor.Status().ClusterID
	await("the recovery", func() bool {
		return survivor.Recover(t.Context(), 0) == nil || survivor.Status().ClusterID != before
	})

	returned := open(dir, address)
	await("news of the recovery", func() bool { return returned.Status().Elsewhere != "" })
	if ready(returned) {
		t.Error("the node that was left behind would back up its outdated data")
	}
	if !ready(survivor) {
		t.Error("the recovered cluster gets no backup")
	}
}
