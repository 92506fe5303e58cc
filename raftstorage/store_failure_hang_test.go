package raftstorage

import (
	"errors"
	"sync"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
)

// TestLeaderWithHangingDiskIsReplaced has the disk of the leader hang: another one leads, and the first comes back.
func TestLeaderWithHangingDiskIsReplaced(t *testing.T) {
	t.Parallel()
	disks := make([]*hanging, 3)
	c := newCluster(t, 3, patientCalls, func(i int, cfg *Config) {
		disks[i] = &hanging{}
		cfg.injectFaults = disks[i].between
		cfg.timing.stallTimeout = 300 * time.Millisecond
	})

	l := c.awaitLeaderAmong()
	write(t, c.nodes[l], service("before", "http://a"))
	release := disks[l].hang()
	failed := make(chan error, 1)
	go func() {
		_, err := c.nodes[l].Propose(t.Context(), service("hangs", "http://a"))
		failed <- err
	}()

	other := c.awaitLeaderAmong((l+1)%3, (l+2)%3)
	write(t, c.nodes[other], service("meanwhile", "http://a"))
	release()
	if err := <-failed; err != nil {
		t.Errorf("what hung: %v", err) // it was tried again with the new leader
	}

	c.awaitCaughtUp(l)
	c.awaitSameState()
}

// A hung disk counts as a failed one, on the node itself and for its peers, until it responds again.
func TestHangingDiskIsReported(t *testing.T) {
	t.Parallel()
	disks := make([]*hanging, 3)
	c := newCluster(t, 3, patientCalls, func(i int, cfg *Config) {
		disks[i] = &hanging{}
		cfg.injectFaults = disks[i].between
		cfg.timing.stallTimeout = time.Second
	})

	l := c.awaitLeaderAmong()
	f := c.follower()
	release := sync.OnceFunc(disks[f].hang())
	defer release()
	write(t, c.nodes[l], service("meanwhile", "http://a"))

	c.eventually("report the disk", func() bool { return c.nodes[f].Status().StorageFailed != "" })
	if info := mustStore(t, c.nodes[f]).membership.nodeInfo(); info.canStoreEntries() {
		t.Errorf("the follower tells its peers %+v, want a storage failure", info)
	}
	if _, err := c.nodes[f].Propose(t.Context(), service("refused", "http://a")); !errors.Is(err, disk.ErrHung) {
		t.Errorf("a write on that follower: got %v, want %v", err, disk.ErrHung)
	}

	release()
	c.eventually("recover", func() bool { return c.nodes[f].Status().StorageFailed == "" })
	c.awaitCaughtUp(f)
	c.awaitSameState()
}

// A sole server has nobody to leave its writes to, so they wait for its disk.
func TestSoleServerWaitsForHangingDisk(t *testing.T) {
	t.Parallel()
	hung := &hanging{}
	c := newCluster(t, 1, patientCalls, func(_ int, cfg *Config) {
		cfg.injectFaults = hung.between
		cfg.timing.stallTimeout = 300 * time.Millisecond
	})
	n := c.nodes[c.awaitLeaderAmong()]

	release := sync.OnceFunc(hung.hang())
	defer release()
	result := make(chan error, 1)
	go func() {
		_, err := n.Propose(t.Context(), service("waits", "http://a"))
		result <- err
	}()

	c.eventually("report the disk", func() bool { return n.Status().StorageFailed != "" })
	if err := mustStore(t, n).checkWritable(); err != nil {
		t.Errorf("a further write: got %v, want it to wait", err)
	}

	release()
	if err := <-result; err != nil {
		t.Errorf("the write that has waited: got %v, want no error", err)
	}
}

// hanging is a disk that hangs. As in bbolt, a hung append blocks reads too.
type hanging struct {
	raft.LogStore
	raft.StableStore
	mu   sync.Mutex // held while it hangs
	file sync.Mutex // held by an append
}

func (h *hanging) between(logs raft.LogStore, stable raft.StableStore) (raft.LogStore, raft.StableStore) {
	h.LogStore, h.StableStore = logs, stable
	return h, h
}

func (h *hanging) hang() (release func()) {
	h.mu.Lock()
	return h.mu.Unlock
}

func (h *hanging) StoreLogs(logs []*raft.Log) error {
	h.file.Lock()
	defer h.file.Unlock()
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.LogStore.StoreLogs(logs)
}

func (h *hanging) GetLog(index uint64, entry *raft.Log) error {
	h.file.Lock()
	defer h.file.Unlock()
	return h.LogStore.GetLog(index, entry)
}
