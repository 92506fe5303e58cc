package disk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// snapshotsKept is the number of snapshots that raft retains on disk.
const snapshotsKept = 2

// Snapshots wraps raft's snapshot store. It makes the files accessible only to their owner. It can also hide damaged
// snapshots from raft, which assumes that the newest listed snapshot is valid.
type Snapshots struct {
	raft.SnapshotStore
	dir string // empty for an in-memory snapshot store

	mu     sync.Mutex
	hidden []string
}

// OpenSnapshots opens the snapshot store in d; raft logs to log.
func OpenSnapshots(d Dir, log hclog.Logger) (*Snapshots, error) {
	dir := d.path(SnapshotDir)
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, fmt.Errorf("snapshot directory: %w", err)
	}

	files, err := raft.NewFileSnapshotStoreWithLogger(d.Path, snapshotsKept, log)
	if err != nil {
		return nil, fmt.Errorf("snapshot directory: %w", err)
	}
	return &Snapshots{SnapshotStore: files, dir: dir}, removeUnfinished(dir)
}

// removeUnfinished deletes snapshots that were being written when the process ended.
func removeUnfinished(dir string) error {
	unfinished, err := filepath.Glob(filepath.Join(dir, "*.tmp"))
	for _, path := range unfinished {
		err = errors.Join(err, os.RemoveAll(path))
	}
	if err != nil {
		return fmt.Errorf("snapshot directory: %w", err)
	}
	return nil
}

// Hide excludes a snapshot from List without deleting its files.
func (s *Snapshots) Hide(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hidden = append(s.hidden, id)
}

// List implements raft.SnapshotStore.
func (s *Snapshots) List() ([]*raft.SnapshotMeta, error) {
	list, err := s.SnapshotStore.List()
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.DeleteFunc(list, func(m *raft.SnapshotMeta) bool { return slices.Contains(s.hidden, m.ID) }), err
}

// Create implements raft.SnapshotStore. It makes the new files accessible only to their owner.
func (s *Snapshots) Create(
	version raft.SnapshotVersion, index, term uint64, conf raft.Configuration, confIndex uint64, trans raft.Transport,
) (raft.SnapshotSink, error) {
	sink, err := s.SnapshotStore.Create(version, index, term, conf, confIndex, trans)
	if err != nil || s.dir == "" {
		return sink, err
	}

	if err := makePrivate(filepath.Join(s.dir, sink.ID()+".tmp")); err != nil {
		return nil, errors.Join(fmt.Errorf("snapshot: %w", err), sink.Cancel())
	}
	return sink, nil
}

// makePrivate makes dir and the files in it accessible only to their owner.
func makePrivate(dir string) error {
	if err := os.Chmod(dir, 0o700); err != nil {
		return err
	}

	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		if err := os.Chmod(filepath.Join(dir, e.Name()), 0o600); err != nil {
			return err
		}
	}
	return nil
}

// Header reads a snapshot's header. The header's index can be lower than raft.SnapshotMeta.Index, which also counts
// raft's internal entries. Those are never applied to the state.
func (s *Snapshots) Header(id string) (state.SnapshotHeader, error) {
	_, r, err := s.Open(id)
	if err != nil {
		return state.SnapshotHeader{}, err
	}
	header, err := state.ReadSnapshotHeader(r)
	return header, errors.Join(err, r.Close())
}
