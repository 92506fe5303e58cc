package state

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Backup writes a point-in-time copy of user data, including encrypted keys, jobs and certificate files, without
// blocking writes. It works even if the node has stopped applying entries ([DB.HaltErr]). It omits the command IDs kept
// for deduplication, and cluster-specific resources such as members and locks. The format is that of a snapshot with a
// different magic prefix. The given time is recorded as [SnapshotHeader.Taken].
func (db *DB) Backup(w io.Writer, at time.Time) (SnapshotHeader, error) {
	return db.BackupWith(w, at, nil)
}

// BackupWith is like [DB.Backup], but also appends the usage records that writeUsage passes to add. [ScanUsage] reads
// them. writeUsage may be nil.
func (db *DB) BackupWith(
	w io.Writer, takenAt time.Time, writeUsage func(add func(record []byte) error) error,
) (SnapshotHeader, error) {
	s, err := db.beginSnapshot()
	if err != nil {
		return SnapshotHeader{}, err
	}
	defer s.Release()

	// Clear what belongs to this cluster's log.
	backupMeta := s.meta
	backupMeta.commandIDCount = 0
	backupMeta.lastEvicted = 0
	backupMeta.chunkBytes = 0
	backupMeta.versionOffset = 0

	backupMeta.takenAt = takenAt.UnixNano()
	backupMeta.writerFeatureLevel = FeatureLevel
	backupMeta.requireLevel(BaseLevel) // also if this release has not written anything yet

	err = writeFramed(w, backupMagic, &backupMeta, func(out *recordWriter) error {
		if err := s.writeResources(out, isUserData); err != nil {
			return err
		}
		if err := s.writeHistory(out); err != nil {
			return err
		}
		if writeUsage == nil {
			return nil
		}
		return writeUsage(func(record []byte) error {
			key := indexKey(out.count) // the record's sequence number
			return out.writeRecord(sectionUsage, key, record)
		})
	})
	if err != nil {
		return SnapshotHeader{}, fmt.Errorf("write backup: %w", err)
	}

	return backupMeta.header(), nil
}

func isUserData(kind string) bool { return !slices.Contains(clusterSpecificKinds, kind) }

// IsBackup reports whether start, the first bytes of a file, has the magic prefix of a backup.
func IsBackup(start []byte) bool { return strings.HasPrefix(string(start), backupMagic) }

// VerifyBackup reads a whole backup and checks that it is complete and undamaged, and that this version understands
// every resource in it. It returns the number of resources by kind.
func VerifyBackup(r io.Reader) (SnapshotHeader, map[string]int, error) {
	counts := map[string]int{}
	visitResource := func(key resource.Key, value []byte) error {
		counts[key.Kind]++
		if IsInternalKind(key.Kind) {
			return nil
		}

		stored, err := decodeStored(value, withoutLinks)
		if err != nil {
			return err
		}
		_, err = stored.record(key).Object() // fails if this release cannot decode the resource
		return err
	}
	skipOthers := func(section, []byte, []byte) error { return nil }

	m, err := readBackup(r, visitResource, skipOthers)
	if err != nil {
		return SnapshotHeader{}, nil, fmt.Errorf("read backup: %w", err)
	}
	return m.header(), counts, nil
}

// ScanBackup calls visit for each resource of a backup whose kind is wanted. It returns the backup's header, with
// HasUsage set.
func ScanBackup(r io.Reader, wanted func(kind string) bool, visit func(Record) error) (SnapshotHeader, error) {
	visitResource := func(key resource.Key, value []byte) error {
		if !wanted(key.Kind) {
			return nil
		}
		s, err := decodeStored(value, withoutLinks)
		if err != nil {
			return err
		}
		return visit(s.record(key))
	}
	hasUsage := false
	noteUsage := func(s section, _, _ []byte) error {
		hasUsage = hasUsage || s == sectionUsage
		return nil
	}

	m, err := readBackup(r, visitResource, noteUsage)
	if err != nil {
		return SnapshotHeader{}, fmt.Errorf("read backup: %w", err)
	}

	header := m.header()
	header.HasUsage = hasUsage
	return header, nil
}

// ScanUsage calls visit for each usage record of a backup, which [VerifyBackup] must have accepted.
func ScanUsage(r io.Reader, visit func(record []byte) error) error {
	_, err := readSnapshot(r, backupMagic, func(s section, _, value []byte) error {
		if s != sectionUsage {
			return nil
		}
		return visit(value)
	})
	return err
}

// readBackup calls visitResource for each resource of a backup, then visitOther for each history and usage record. It
// checks the backup's structure but does not interpret resources.
func readBackup(
	r io.Reader,
	visitResource func(key resource.Key, value []byte) error,
	visitOther func(s section, key, value []byte) error,
) (meta, error) {
	return readSnapshot(r, backupMagic, func(s section, recordKey, value []byte) error {
		if s == sectionHistory || s == sectionContent {
			if err := checkHistoryRecord(s, recordKey, value); err != nil {
				return err
			}
			return visitOther(s, recordKey, value)
		}
		if s == sectionUsage {
			return visitOther(s, recordKey, value)
		}

		kind, _, _ := strings.Cut(string(recordKey), "\x00") // a NUL byte ends the kind in a stored key
		if s != sectionResource || slices.Contains(clusterSpecificKinds, kind) {
			return errMalformed
		}
		key, _, err := decodeResource(recordKey, value)
		if err != nil {
			return err
		}
		return visitResource(key, value)
	})
}
