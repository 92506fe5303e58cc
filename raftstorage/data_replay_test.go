package raftstorage

import (
	"os"
	"slices"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// A node that has lost its state and has no leader serves exactly what it had applied, or nothing.
func TestReplayWithoutLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	must(t, c.nodes[0].Snapshot())
	write(t, c.nodes[0], service("before", "http://a"))
	must(t, c.nodes[0].Snapshot())

	written := write(t, c.nodes[0], service("after", "http://a")).Index
	stop(t, c.nodes[1])
	stop(t, c.nodes[0])
	editLog(t, c.cfgs[0].Dir, func(log *raftboltdb.BoltStore) error {
		var entry raft.Log
		last, err := log.LastIndex()
		must(t, err)
		must(t, log.GetLog(last, &entry))
		data, err := (&state.Command{Ops: []state.Op{service("uncommitted", "http://a")}, Time: time.Now()}).Encode()
		must(t, err)
		return log.StoreLog(&raft.Log{Index: last + 1, Term: entry.Term, Type: raft.LogCommand, Data: data})
	})

	for name, tt := range map[string]struct {
		harm   func(t *testing.T, cfg Config)
		serves bool
	}{
		"intact":           {func(*testing.T, Config) {}, true},
		"damaged snapshot": {func(t *testing.T, cfg Config) { damage(t, snapshotFiles(t, cfg.Dir)[1]) }, true},
		"missing commit index": {
			func(t *testing.T, cfg Config) { must(t, os.Remove(cfg.path(disk.CommitFile))) }, false,
		},
		"damaged commit index": {func(t *testing.T, cfg Config) { damage(t, cfg.path(disk.CommitFile)) }, false},
		"shortened log": {func(t *testing.T, cfg Config) {
			editLog(t, cfg.Dir, func(log *raftboltdb.BoltStore) error { return log.DeleteRange(written, written+1000) })
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			cfg, cluster := c.cfgs[0], *c.cfgs[0].Cluster
			cluster.Listen = "127.0.0.1:0"
			cfg.Dir, cfg.Cluster, cfg.timing, cfg.checkLink = copyDir(
				t,
				cfg.Dir,
			), &cluster, clusterTiming(), func(string) error {
				return errCut
			}

			cfg.timing.catchUpTimeout = time.Millisecond
			tt.harm(t, cfg)
			for _, powerCut := range []bool{true, false, true} {
				if powerCut {
					must(t, os.WriteFile(cfg.path("dirty"), []byte("another boot"), 0o600))
				}
				n := start(t, cfg)
				if _, err := n.CaughtUp(t.Context()); (err == nil) != tt.serves {
					t.Errorf("CaughtUp: %v", err)
				}
				if got := resourceNames(t, n, "service"); tt.serves && !slices.Equal(got, []string{"after", "before"}) {
					t.Errorf("services: %v", got)
				}
				stop(t, n)
			}
		})
	}
}

// A sole voter records no commit index. It keeps its entries even if it crashes while it adds a second voter.
func TestReplayOfFormerSoleVoter(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	write(t, c.nodes[0], service("a", "http://a"))
	status, servers := c.nodes[0].Status(), mustStore(t, c.nodes[0]).membership.servers()
	stop(t, c.nodes[0])

	editLog(t, c.cfgs[0].Dir, func(log *raftboltdb.BoltStore) error {
		last, err := log.LastIndex()
		must(t, err)
		two := raft.Configuration{Servers: append(slices.Clone(servers), raft.Server{ID: "second", Address: "second"})}
		return log.StoreLog(&raft.Log{
			Index: last + 1, Term: status.Term, Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(two),
		})
	})

	must(t, os.Remove(c.cfgs[0].path(state.FileName)))
	c.cfgs[0].timing.catchUpTimeout, c.cfgs[0].checkLink = time.Millisecond, func(string) error { return errCut }
	c.open(0)
	if _, err := c.nodes[0].CaughtUp(t.Context()); err != nil || c.nodes[0].Status().Hash != status.Hash {
		t.Errorf("%v, with the services %v", err, resourceNames(t, c.nodes[0], "service"))
	}
}

// The first node of a cluster has no join list. If it cannot rebuild its state, it still waits for the others.
func TestFirstNodeWithoutStateWaits(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	write(t, c.nodes[0], service("a", "http://a"))
	stop(t, c.nodes[1])
	stop(t, c.nodes[0])
	must(t, os.Remove(c.cfgs[0].path(state.FileName)))
	must(t, os.Remove(c.cfgs[0].path(disk.CommitFile)))
	c.open(0)

	serves := func() bool { _, err := c.nodes[0].CaughtUp(t.Context()); return err == nil }
	if serves() {
		t.Error("it serves an empty state")
	}
	c.open(1)
	c.eventually("catch up", serves)
	if got := resourceNames(t, c.nodes[0], "service"); len(got) != 1 {
		t.Errorf("services: %v", got)
	}
}
