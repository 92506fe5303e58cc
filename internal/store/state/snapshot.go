package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"
	bolt "go.etcd.io/bbolt"
)

// A snapshot is, in this order:
//
//	magic     8 bytes, different for a backup
//	version   1 byte
//	header    length as uvarint, then a message: the meta of the state
//	body      zstd: records, each a length as uvarint and a message; a length of 0; the count of
//	          records as 8 bytes; the SHA-256 of everything before it, uncompressed
//
// A record is a section, a key and a value. Records are sorted by section number and then by key.
// Indexes are omitted, because they can be rebuilt from the records.
const (
	snapshotMagic   = "dgatesnp"
	backupMagic     = "dgatebak"
	snapshotVersion = 1

	maxHeaderSize = 64 << 10
	// maxRecordSize is the maximum size of a snapshot record. It fits the largest resource that a command can store,
	// plus encoding overhead.
	maxRecordSize = MaxCommandSize + 1<<20
)

// section says what kind of data a record of a snapshot holds.
type section uint64

const (
	sectionResource  section = 1 // key: kind, namespace and name, separated by zero bytes
	sectionCommandID section = 2
	sectionChunk     section = 3
	sectionHistory   section = 4
	sectionContent   section = 5
	sectionUsage     section = 6 // only in backups; key: a sequence number
)

// SnapshotHeader describes a snapshot or a backup.
type SnapshotHeader struct {
	// Index and Term identify the last log entry that the snapshot includes.
	Index, Term uint64
	// ClusterID identifies the cluster that the snapshot was taken from.
	ClusterID string
	// SealID is the ID that the snapshot's encrypted values are bound to; see [DB.SealID].
	SealID string
	// Taken is when a backup was made, UTC. It is zero for a snapshot.
	Taken time.Time
	// Level is the feature level that all members need before a backup can be restored, or 0.
	Level int
	// WriterLevel is the [FeatureLevel] of the release that made a backup. It is 0 for releases below level 14.
	WriterLevel int
	// HasUsage is true if a backup has usage records. Only [ScanBackup] sets it.
	HasUsage bool
}

// Snapshot is a point-in-time view of the state. It keeps the database from reusing space, so release it promptly.
type Snapshot struct {
	db     *DB
	handle *handle
	tx     *bolt.Tx
	meta   meta
}

// BeginSnapshot opens a snapshot without copying data. [Snapshot.Write] may then run concurrently with [DB.Apply]. If
// the node has stopped applying entries, BeginSnapshot returns the *[HaltError]: a snapshot would let Raft discard log
// entries that the node still has to apply.
func (db *DB) BeginSnapshot() (*Snapshot, error) {
	if err := db.HaltErr(); err != nil {
		return nil, err
	}
	return db.beginSnapshot()
}

// beginSnapshot is like [DB.BeginSnapshot], but also works if the node has stopped applying entries.
func (db *DB) beginSnapshot() (*Snapshot, error) {
	h, err := db.acquireHandle()
	if err != nil {
		return nil, err
	}

	tx, err := h.bolt.Begin(false) // false: read-only
	if err != nil {
		db.releaseHandle(h)
		return nil, fmt.Errorf("snapshot: %w", err)
	}

	s := &Snapshot{db: db, handle: h, tx: tx}
	if s.meta, err = readMeta(tx); err != nil {
		s.Release()
		return nil, fmt.Errorf("snapshot: %w", err)
	}
	return s, nil
}

// Snapshot writes a snapshot of the state to w and returns its header.
func (db *DB) Snapshot(w io.Writer) (SnapshotHeader, error) {
	s, err := db.BeginSnapshot()
	if err != nil {
		return SnapshotHeader{}, err
	}
	defer s.Release()
	return s.Header(), s.Write(w)
}

// Header returns the snapshot's header.
func (s *Snapshot) Header() SnapshotHeader { return s.meta.header() }

func (m *meta) header() SnapshotHeader {
	h := SnapshotHeader{Index: m.index, Term: m.term, ClusterID: m.clusterID, SealID: m.sealID()}
	if m.takenAt != 0 {
		h.Taken = time.Unix(0, m.takenAt).UTC()
		h.Level = int(m.requiredLevel)
		h.WriterLevel = int(m.writerFeatureLevel)
	}
	return h
}

// Release ends the snapshot's read transaction. It must be called after the last use of s.
func (s *Snapshot) Release() {
	if s.tx == nil {
		return
	}
	_ = s.tx.Rollback() // a read-only rollback fails only if repeated
	s.tx = nil
	s.db.releaseHandle(s.handle)
}

// Write writes the snapshot.
func (s *Snapshot) Write(w io.Writer) error {
	if err := writeFramed(w, snapshotMagic, &s.meta, s.writeSections); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// writeFramed writes a snapshot or backup in the format at the top of this file: the header, the records that
// writeSections writes, and the trailer.
func writeFramed(w io.Writer, magic string, m *meta, writeSections func(*recordWriter) error) error {
	sum := sha256.New()
	header := append([]byte(magic), snapshotVersion)
	encodedMeta := m.encode()
	header = binary.AppendUvarint(header, uint64(len(encodedMeta)))
	header = append(header, encodedMeta...)
	sum.Write(header)
	if _, err := w.Write(header); err != nil {
		return err
	}

	compressor, err := zstd.NewWriter(
		w, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(1<<20),
	)
	if err != nil {
		return err
	}
	defer compressor.Close() // closing twice is harmless, and the Close below reports errors

	body := bufio.NewWriterSize(compressor, 64<<10)
	out := &recordWriter{w: body, sum: sum}
	if err := writeSections(out); err != nil {
		return err
	}
	if err := out.finish(); err != nil {
		return err
	}

	if err := body.Flush(); err != nil {
		return err
	}
	return compressor.Close()
}

func (s *Snapshot) writeSections(out *recordWriter) error {
	anyKind := func(string) bool { return true }
	if err := s.writeResources(out, anyKind); err != nil {
		return err
	}
	if err := s.writeBucket(out, sectionCommandID, bucketIDs); err != nil {
		return err
	}
	if err := s.writeBucket(out, sectionChunk, bucketChunks); err != nil {
		return err
	}
	return s.writeHistory(out)
}

// writeHistory writes the history sections, if any.
func (s *Snapshot) writeHistory(out *recordWriter) error {
	if err := s.writeBucket(out, sectionHistory, bucketHistory); err != nil {
		return err
	}
	return s.writeBucket(out, sectionContent, bucketContents)
}

// writeBucket writes each entry of the named bucket, if it exists, as a record of the section sec.
func (s *Snapshot) writeBucket(out *recordWriter, sec section, name []byte) error {
	bucket := s.tx.Bucket(name)
	if bucket == nil {
		return nil
	}
	return bucket.ForEach(func(k, v []byte) error { return out.writeRecord(sec, k, v) })
}

// writeResources writes the resources of the wanted kinds.
func (s *Snapshot) writeResources(out *recordWriter, wanted func(kind string) bool) error {
	resources := s.tx.Bucket(bucketResources)
	return resources.ForEachBucket(func(kind []byte) error {
		if !wanted(string(kind)) {
			return nil
		}
		return resources.Bucket(kind).ForEach(func(k, v []byte) error {
			return out.writeRecord(sectionResource, bytes.Join([][]byte{kind, k}, []byte{0}), v)
		})
	})
}

// recordWriter counts and hashes what it writes.
type recordWriter struct {
	w     io.Writer
	sum   hash.Hash
	count uint64
	buf   []byte
}

func (w *recordWriter) write(b []byte) error {
	w.sum.Write(b)
	_, err := w.w.Write(b)
	return err
}

func (w *recordWriter) writeRecord(s section, key, value []byte) error {
	const sectionField, keyField, valueField = 1, 2, 3
	msg := appendVarint(w.buf[:0], sectionField, uint64(s))
	msg = appendString(msg, keyField, key)
	msg = appendString(msg, valueField, value)
	w.buf = msg
	w.count++
	if err := w.write(binary.AppendUvarint(nil, uint64(len(msg)))); err != nil {
		return err
	}
	return w.write(msg)
}

// finish writes the end marker, the number of records and the checksum.
func (w *recordWriter) finish() error {
	if err := w.write([]byte{0}); err != nil {
		return err
	}
	if err := w.write(binary.BigEndian.AppendUint64(nil, w.count)); err != nil {
		return err
	}
	_, err := w.w.Write(w.sum.Sum(nil))
	return err
}
