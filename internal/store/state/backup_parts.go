package state

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Restore is a change that replaces all user data with a backup. The backup must first be uploaded in pieces, as [Part]
// resources; see [Restore.PutPart]. A restore deletes all uploaded pieces, even those of other backups, but keeps other
// cluster-specific resources, such as members and locks. A restored resource gets a new version unless it is identical
// to the one that it replaces.
//
// A failed restore changes nothing. The error has the code conflict if parts are missing, or validation_failed if their
// content is invalid. Either all nodes restore or none does.
type Restore struct {
	// ID distinguishes concurrent uploads. It is at most 1 KiB, without zero bytes.
	ID string
	// Sum is the SHA-256 of the bytes of the backup.
	Sum [sha256.Size]byte
}

// PartSize is the maximum size of a [Part], chosen to fit in one log entry.
const PartSize = chunkSize

// PutPart returns the operation that stores a piece of a backup; number counts from 0.
func (r *Restore) PutPart(number int, data []byte) Op {
	return Op{Key: resource.Key{Kind: Part, Namespace: r.ID, Name: fmt.Sprintf("%08d", number)}, Data: data}
}

// changes returns the wire form of the restore. It fails if r is invalid, or if its command c does anything else.
func (r *Restore) changes(c *Command) ([]change, error) {
	if len(c.Ops) > 0 || c.ClusterID != "" {
		return nil, resource.Errorf(resource.BadRequest, "a backup must be restored by a command of its own")
	}
	if r.ID == "" || checkKey(r.PutPart(0, nil).Key) != nil {
		return nil, resource.Errorf(resource.BadRequest, "a backup to restore must have an id")
	}
	return []change{{typ: restoreBackup, key: resource.Key{Kind: Part, Name: r.ID}, data: r.Sum[:]}}, nil
}

// restore converts a change back to a Restore.
func (c change) restore() *Restore {
	r := &Restore{ID: c.key.Name}
	copy(r.Sum[:], c.data)
	return r
}

// decodedRestore returns the restore that a decoded command performs, or nil.
func (c *Command) decodedRestore() *Restore {
	if len(c.changes) != 1 || c.changes[0].typ != restoreBackup {
		return nil
	}
	return c.changes[0].restore()
}

// isRestoreEntry reports whether a log entry restores a backup. It checks the type of the entry's first change before
// decoding the rest, so the call is cheap for ordinary entries.
func isRestoreEntry(entry []byte) bool {
	if len(entry) == 0 || entry[0] != formatPlain || firstChangeType(entry[1:]) != restoreBackup {
		return false
	}
	env, err := decodeEnvelope(entry)
	return err == nil && env.command.decodedRestore() != nil
}

// firstChangeType returns the type of the first change in the message of an envelope, or 0 if it cannot find one. It
// reads no further than the first field of that change, which is its type.
func firstChangeType(message []byte) changeType {
	var typ uint64
	errStop := errors.New("that is enough")
	readType := func(f field) error {
		typ = f.value
		return errStop
	}

	// After any error but errStop, typ is still 0.
	_ = eachField(message, func(f field) error {
		if f.number != envChange {
			return nil
		}
		_ = eachField(f.data, readType)
		return errStop
	})
	return changeType(typ)
}

// partReader reads an uploaded backup as one stream, by concatenating the [Part] resources that hold it.
type partReader struct {
	cursor    *bolt.Cursor
	prefix    []byte
	nextKey   []byte // key of the next part
	nextValue []byte // stored value of the next part
	rest      []byte // unread bytes of the current part
	sum       hash.Hash
	err       error // set once a part fails to decode
}

func newPartReader(tx *bolt.Tx, id string) *partReader {
	p := &partReader{prefix: joinKey(id, ""), sum: sha256.New()}
	if kind := tx.Bucket(bucketResources).Bucket([]byte(Part)); kind != nil {
		p.cursor = kind.Cursor()
		p.nextKey, p.nextValue = p.cursor.Seek(p.prefix)
	}
	return p
}

// Read implements io.Reader.
func (p *partReader) Read(b []byte) (int, error) {
	for len(p.rest) == 0 {
		if p.err != nil {
			return 0, p.err
		}
		if p.nextKey == nil || !bytes.HasPrefix(p.nextKey, p.prefix) {
			return 0, io.EOF
		}

		stored, err := decodeStored(p.nextValue, withoutLinks)
		if err != nil {
			p.err = damagedError(resource.Key{Kind: Part, Name: string(p.nextKey)}, err)
			return 0, p.err
		}
		p.sum.Write(stored.data)
		p.rest = stored.data
		p.nextKey, p.nextValue = p.cursor.Next()
	}

	n := copy(b, p.rest)
	p.rest = p.rest[n:]
	return n, nil
}

// drainAndMatchSum reads the rest of the backup and reports whether the SHA-256 of the whole backup equals sum.
func (p *partReader) drainAndMatchSum(sum [sha256.Size]byte) bool {
	_, err := io.Copy(io.Discard, p)
	return err == nil && slices.Equal(p.sum.Sum(nil), sum[:])
}
