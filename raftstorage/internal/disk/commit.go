package disk

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"path/filepath"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// CommitFile is the name of the [CommitIndex] file in the data directory.
const CommitFile = "commit-index"

// commitSize is the size of the commit index file, which holds an index and its CRC-32. The file fits in one sector, so
// disks write it atomically.
const commitSize = 12

// CommitIndex durably records raft's commit index, which raft itself keeps only in memory. It uses its own file because
// overwriting a file takes one sync, whereas a bbolt transaction takes two. A nil CommitIndex records nothing.
type CommitIndex struct {
	path string

	mu    sync.Mutex
	file  *os.File // opened by the first in-place write
	index uint64
	valid bool
}

// ReadCommitIndex reads the commit index file in d. A missing or damaged file is not an error; the next Advance
// replaces it.
func ReadCommitIndex(d Dir) (*CommitIndex, error) {
	c := &CommitIndex{path: d.path(CommitFile)}
	f, err := os.Open(c.path)
	if errors.Is(err, os.ErrNotExist) {
		return c, nil
	}
	if err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}

	data, err := io.ReadAll(io.LimitReader(f, commitSize+1))
	if err == nil && len(data) == commitSize {
		if index := binary.BigEndian.Uint64(data); bytes.Equal(data, encodeCommit(index)) { // its checksum matches
			c.index = index
			c.valid = true
		}
	}
	return c, f.Close()
}

// encodeCommit returns the contents of the commit index file: the index, followed by its CRC-32.
func encodeCommit(index uint64) []byte {
	data := binary.BigEndian.AppendUint64(make([]byte, 0, commitSize), index)
	return binary.BigEndian.AppendUint32(data, crc32.ChecksumIEEE(data))
}

// Get returns the recorded index, if there is one.
func (c *CommitIndex) Get() (index uint64, ok bool) {
	if c == nil {
		return 0, false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.index, c.valid
}

// Advance records index unless a higher one is recorded, and returns once that is durable.
func (c *CommitIndex) Advance(index uint64) error {
	if c == nil {
		return nil
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.valid && index <= c.index {
		return nil
	}

	if err := c.write(encodeCommit(index)); err != nil {
		return fmt.Errorf("record the commit index: %w", err)
	}
	c.index = index
	c.valid = true
	return nil
}

// write durably stores data. It overwrites a valid file in place, and otherwise replaces the file.
func (c *CommitIndex) write(data []byte) (err error) {
	if !c.valid {
		const syncToDisk = true
		return atomicfile.Write(c.path, data, syncToDisk)
	}

	if c.file == nil {
		if c.file, err = os.OpenFile(c.path, os.O_WRONLY|os.O_CREATE, 0o600); err != nil {
			return err
		}
	}
	if _, err := c.file.WriteAt(data, 0); err != nil {
		return err
	}
	return syncData(c.file)
}

// Reset durably deletes the recorded index, for when it no longer matches the log. Reset must not run concurrently with
// Advance.
func (c *CommitIndex) Reset() error {
	if _, ok := c.Get(); !ok {
		return nil
	}
	if err := errors.Join(c.Close(), atomicfile.Remove(c.path), atomicfile.SyncDir(filepath.Dir(c.path))); err != nil {
		return fmt.Errorf("data directory: %w", err)
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	c.index = 0
	c.valid = false
	return nil
}

// Close releases the file.
func (c *CommitIndex) Close() (err error) {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.file != nil {
		err = c.file.Close()
		c.file = nil
	}
	return err
}
