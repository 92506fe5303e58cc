package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"io"
	"path"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// BackupEdit returns those of some records of a backup that should stay, in the same order. It may change their Data,
// but not so that their references or claims change.
type BackupEdit func(header SnapshotHeader, records []Record) (kept []Record, err error)

// EditBackup copies the backup in r to w, and lets edit remove or change its resources. edit gets them ordered by kind,
// one at a time, except that the [File] records of a directory come together. History and usage are copied as they are.
// After an error, what was written to w does not pass [VerifyBackup].
func EditBackup(w io.Writer, r io.Reader, edit BackupEdit) error {
	// The header is needed before the first record, so it is read twice.
	var start bytes.Buffer
	m, _, err := readHeader(bufio.NewReader(io.TeeReader(r, &start)), sha256.New())
	if err != nil {
		return err
	}
	whole := io.MultiReader(&start, r)

	return writeFramed(w, backupMagic, &m, func(out *recordWriter) error {
		editor := &backupEditor{out: out, header: m.header(), edit: edit, values: map[resource.Key]*storedValue{}}
		if _, err := readBackup(whole, editor.addResource, editor.copyOther); err != nil {
			return err
		}
		return editor.flush()
	})
}

// backupEditor collects the records for one call of a [BackupEdit], and writes its result.
type backupEditor struct {
	out    *recordWriter
	header SnapshotHeader
	edit   BackupEdit

	records []Record
	values  map[resource.Key]*storedValue // of records
}

func (e *backupEditor) addResource(key resource.Key, value []byte) error {
	if len(e.records) > 0 && !inSameDirectory(e.records[0].Key, key) {
		if err := e.flush(); err != nil {
			return err
		}
	}

	stored, err := decodeStored(slices.Clone(value), withLinks)
	if err != nil {
		return damagedError(key, err)
	}
	e.records = append(e.records, stored.record(key))
	e.values[key] = stored
	return nil
}

// copyOther copies a record of the history or the usage, which follow the resources.
func (e *backupEditor) copyOther(s section, key, value []byte) error {
	if err := e.flush(); err != nil {
		return err
	}
	return e.out.writeRecord(s, key, value)
}

// flush edits and writes the collected records.
func (e *backupEditor) flush() error {
	if len(e.records) == 0 {
		return nil
	}
	kept, err := e.edit(e.header, e.records)
	if err != nil {
		return err
	}

	for _, rec := range kept {
		stored := e.values[rec.Key]
		stored.data = rec.Data
		recordKey := joinKey(rec.Key.Kind, rec.Key.Namespace, rec.Key.Name)
		if err := e.out.writeRecord(sectionResource, recordKey, stored.encode()); err != nil {
			return err
		}
	}

	e.records = nil
	clear(e.values)
	return nil
}

func inSameDirectory(a, b resource.Key) bool {
	return a.Kind == File && b.Kind == File && path.Dir(a.Name) == path.Dir(b.Name)
}
