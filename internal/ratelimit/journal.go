package ratelimit

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
)

// A save writes all counts, which is too much for every second. Between two saves, the journal gets the counts that
// this node has changed. Its records are those of a backup, each after its length and checksum. They can be merged any
// number of times, so it does no harm that a save has some of them too.
//
// Each start and each save begins a new file. So nothing is appended to a record that a crash has cut off, and the
// journal continues during a save.

const (
	// journalInterval is about how much a crash loses.
	journalInterval = time.Second

	// journalInfix follows the path of the counters in the name of each file, and precedes a random number.
	journalInfix = ".journal-"

	recordHeaderSize = 8
)

// journal is the set of files with the changes since the last save.
type journal struct {
	prefix string // of the paths of the files

	mu      sync.Mutex
	current *os.File // nil until there is something to write
	closed  []string // the files that the next save makes needless
}

// findFiles lists the files that exist.
func (j *journal) findFiles() (paths []string, _ error) {
	dir, prefix := filepath.Dir(j.prefix), filepath.Base(j.prefix)
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}

	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), prefix) {
			paths = append(paths, filepath.Join(dir, entry.Name()))
		}
	}
	return paths, err
}

// load merges the files of earlier processes into l. It fails only if one cannot be read.
func (j *journal) load(l *Limiter) error {
	paths, err := j.findFiles()
	if err != nil {
		return err
	}
	for _, path := range paths {
		if err := l.mergeJournalFile(path); err != nil {
			return err
		}
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = paths
	return nil
}

// mergeJournalFile merges the records of a file, up to the first that is incomplete or damaged, as after a crash.
func (l *Limiter) mergeJournalFile(path string) error {
	f, err := os.Open(path) //nolint:gosec // it is in the data directory
	if err != nil {
		return err
	}
	defer f.Close()

	r := bufio.NewReader(f)
	record := new(bytes.Buffer)
	for {
		err := readRecord(r, record)
		if _, unreadable := errors.AsType[*fs.PathError](err); unreadable {
			return err
		}
		if err != nil || l.mergeFile(record.Bytes()) != nil {
			return nil //nolint:nilerr // this is where the journal ends
		}
	}
}

// readRecord replaces the contents of record with the next record of a file.
func readRecord(r io.Reader, record *bytes.Buffer) error {
	var header [recordHeaderSize]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return err
	}
	size := binary.LittleEndian.Uint32(header[:4])
	checksum := binary.LittleEndian.Uint32(header[4:])

	record.Reset()
	if _, err := io.CopyN(record, r, int64(size)); err != nil {
		return err
	}
	if crc32.ChecksumIEEE(record.Bytes()) != checksum {
		return errDamagedFile
	}
	return nil
}

// appendChanges writes what l has counted since the last call, and syncs it. Without changes, it touches no file.
func (j *journal) appendChanges(l *Limiter) error {
	j.mu.Lock()
	defer j.mu.Unlock()

	hasWritten := false
	err := l.encodeUnjournaled(func(message []byte) error {
		hasWritten = true
		return j.write(l.recordOf(message))
	})
	if err != nil || !hasWritten {
		return err
	}
	return j.current.Sync()
}

// write appends a record, and begins a file if necessary. j.mu must be held.
func (j *journal) write(record []byte) (err error) {
	if j.current == nil {
		dir := filepath.Dir(j.prefix)
		if j.current, err = os.CreateTemp(dir, filepath.Base(j.prefix)); err != nil {
			return err
		}
		if err := atomicfile.SyncDir(dir); err != nil {
			return err
		}
	}

	header := binary.LittleEndian.AppendUint32(nil, uint32(len(record))) //nolint:gosec // about maxMessage
	header = binary.LittleEndian.AppendUint32(header, crc32.ChecksumIEEE(record))
	_, err = j.current.Write(slices.Concat(header, record))
	return err
}

// closeFile ends the current file, if there is one. A save that begins afterwards has all its counts.
func (j *journal) closeFile() {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.current != nil {
		_ = j.current.Close() // its records are synced, or their failure has been reported
		j.closed = append(j.closed, j.current.Name())
		j.current = nil
	}
}

// hasClosedFiles reports whether a save would allow files to be removed.
func (j *journal) hasClosedFiles() bool {
	j.mu.Lock()
	defer j.mu.Unlock()
	return len(j.closed) > 0
}

// removeClosedFiles is called after a save. A file that it fails to remove is loaded again at the next start.
func (j *journal) removeClosedFiles() error {
	j.mu.Lock()
	closed := j.closed
	j.closed = nil
	j.mu.Unlock()

	// The saved files must have their names for good, before the other copy of their counts goes.
	if err := atomicfile.SyncDir(filepath.Dir(j.prefix)); err != nil {
		return err
	}
	var errs []error
	for _, path := range closed {
		errs = append(errs, atomicfile.Remove(path))
	}
	return errors.Join(errs...)
}

// encodeUnjournaled encodes the durable counts that this node has changed since the last call. No shard is locked while
// emit runs.
func (l *Limiter) encodeUnjournaled(emit func(message []byte) error) error {
	if l.models.hasUnjournaled.Swap(false) {
		for _, message := range l.modelMessages() {
			if err := emit(message); err != nil {
				return err
			}
		}
	}

	messages := map[uint64][]byte{}
	for i := range l.shards {
		l.appendUnjournaled(messages, &l.shards[i])

		isLastShard := i == shardCount-1
		if err := emitDueMessages(messages, isLastShard, emit); err != nil {
			return err
		}
	}
	return l.totals.encode(emit, unjournaledParts)
}

// appendUnjournaled appends this node's tallies of the changed counters of s to messages, as [Limiter.appendCounter]
// does.
func (l *Limiter) appendUnjournaled(messages map[uint64][]byte, s *shard) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, key := range s.unjournaledKeys {
		if c := s.counters[key]; c != nil && c.isUnjournaled {
			c.isUnjournaled = false
			c.advanceWindowTo(l.now())
			l.appendCounter(messages, l.processID, c)
		}
	}
	s.unjournaledKeys = s.unjournaledKeys[:0]
}
