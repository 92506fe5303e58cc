package state

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	bolt "go.etcd.io/bbolt"
)

// fileFormat is the layout of state.db that this version of the program reads and writes.
const fileFormat = 1

var metaKey = []byte("state")

// meta is the state's metadata. It is written in each batch's transaction.
type meta struct {
	format      uint64
	index, term uint64 // last applied entry
	clusterID   string
	originalID  string // the cluster ID needed to decrypt secrets (see [DB.SealID]); "" means clusterID

	requiredLevel uint64 // the feature level that a release needs to open the state, or 0; see db_required_level.go

	takenAt            int64  // backups only: creation time in Unix nanoseconds
	writerFeatureLevel uint64 // backups only: feature level of the release that wrote the backup

	changeCount     uint64 // how many resources were changed, ever
	hash            [sha256.Size]byte
	latestCommandID [16]byte // id of the last command that changed something
	latestIndex     uint64   // log index of that command

	commandIDCount uint64 // number of command IDs stored for deduplication
	lastEvicted    uint64 // log index of the newest command whose ID was evicted
	chunkBytes     uint64 // size of the stored chunks of large commands
	versionOffset  uint64 // added to a log index to get a resource version; see [Command.Anew]

	// historyCount is the number of transactions in the change history, and historyBytes is their size, including old
	// resource data.
	historyCount, historyBytes uint64
}

// Protobuf field numbers of meta.takenAt and meta.writerFeatureLevel. They are above firstIgnorableField, so older
// releases skip these fields instead of rejecting the backup.
const (
	metaTaken  = firstIgnorableField + 1
	metaWriter = firstIgnorableField + 2
)

// encode returns m as a protobuf message. Field 15 is the checksum.
func (m *meta) encode() []byte {
	b := appendVarint(nil, 1, m.format)
	b = appendVarint(b, 2, m.index)
	b = appendVarint(b, 3, m.term)
	b = appendString(b, 4, m.clusterID)
	b = appendVarint(b, 5, m.changeCount)
	b = appendString(b, 6, m.hash[:])
	b = appendString(b, 7, m.latestCommandID[:])
	b = appendVarint(b, 8, m.latestIndex)
	b = appendVarint(b, 9, m.commandIDCount)
	b = appendVarint(b, 10, m.chunkBytes)
	b = appendString(b, 11, m.originalID)
	b = appendVarint(b, 12, m.lastEvicted)
	b = appendVarint(b, 13, m.versionOffset)
	b = appendVarint(b, 14, m.historyCount)
	b = appendVarint(b, 16, m.historyBytes)
	b = appendVarint(b, 17, m.requiredLevel)
	b = appendVarint(b, metaTaken, uint64(m.takenAt))
	b = appendVarint(b, metaWriter, m.writerFeatureLevel)
	return appendChecksum(b)
}

// decodeMeta is the inverse of [meta.encode]. It verifies the checksum, and reads each protobuf field by its number.
func decodeMeta(value []byte) (meta, error) {
	var m meta
	body, err := cutChecksum(value)
	if err != nil {
		return m, fmt.Errorf("state metadata: %w", err)
	}

	err = eachField(body, func(f field) (err error) {
		var b []byte
		switch f.number {
		case 1:
			m.format, err = f.varint()
		case 2:
			m.index, err = f.varint()
		case 3:
			m.term, err = f.varint()
		case 4:
			m.clusterID, err = f.string()
		case 5:
			m.changeCount, err = f.varint()
		case 6:
			b, err = f.bytes()
			if copy(m.hash[:], b) != len(m.hash) {
				err = errMalformed
			}
		case 7:
			b, err = f.bytes()
			if copy(m.latestCommandID[:], b) != len(m.latestCommandID) {
				err = errMalformed
			}
		case 8:
			m.latestIndex, err = f.varint()
		case 9:
			m.commandIDCount, err = f.varint()
		case 10:
			m.chunkBytes, err = f.varint()
		case 11:
			m.originalID, err = f.string()
		case 12:
			m.lastEvicted, err = f.varint()
		case 13:
			m.versionOffset, err = f.varint()
		case 14:
			m.historyCount, err = f.varint()
		case 16:
			m.historyBytes, err = f.varint()
		case 17:
			m.requiredLevel, err = f.varint()
			if m.requiredLevel > FeatureLevel {
				err = newerFormatErrorf("it needs feature level %d, this program has %d", m.requiredLevel, FeatureLevel)
			}
		case metaWriter:
			m.writerFeatureLevel, err = f.varint()
		case metaTaken:
			var v uint64
			v, err = f.varint()
			m.takenAt = int64(v)
		default:
			return unknownFieldError("the state metadata", f)
		}
		return err
	})
	return m, err
}

// sealID returns the cluster ID that encrypted values are bound to.
func (m *meta) sealID() string { return cmp.Or(m.originalID, m.clusterID) }

// setClusterID sets the cluster ID, unless id is empty. It keeps the original cluster ID in m.originalID, because that
// ID is needed to decrypt stored secrets.
func (m *meta) setClusterID(id string) {
	if id == "" || id == m.clusterID {
		return
	}
	m.originalID = m.sealID()
	m.clusterID = id
	if m.originalID == id {
		m.originalID = ""
	}
}

// version returns the resource version assigned at a log index.
func (m *meta) version(index uint64) uint64 { return index + m.versionOffset }

// jumpVersionsIfAsked makes resource versions jump ahead if cmd.Anew is set. It raises m.versionOffset until the
// version assigned at index exceeds maxVersion and is at least cmd.Time in Unix microseconds. The timestamp puts new
// versions above even those that this node has never seen, which other clusters or lost log entries assigned.
func (m *meta) jumpVersionsIfAsked(cmd *Command, index, maxVersion uint64) {
	if cmd.Anew {
		micros := uint64(max(cmd.Time.UnixMicro(), 0))
		m.versionOffset = max(m.version(index), maxVersion+1, micros) - index
	}
}

// VersionOfEntry returns the version that the log entry with the given index assigns to resources, which is also its
// [Transaction.Index]. Versions equal log indexes until a restore or a recovery makes them jump ([Command.Anew]). The
// result is valid only for entries since the last jump.
func (db *DB) VersionOfEntry(entry uint64) uint64 { return entry + db.currentMeta().versionOffset }

// EntryOfVersion returns the index of the log entry that assigned version, or 0 if version predates the last
// [Command.Anew].
func (db *DB) EntryOfVersion(version uint64) uint64 {
	offset := db.currentMeta().versionOffset
	return max(version, offset) - offset
}

func readMeta(tx *bolt.Tx) (meta, error) {
	bucket := tx.Bucket(bucketMeta)
	if bucket == nil {
		return meta{}, fmt.Errorf("state metadata: %w", errMalformed)
	}
	return decodeMeta(bucket.Get(metaKey))
}

func (m *meta) write(tx *bolt.Tx) error { return tx.Bucket(bucketMeta).Put(metaKey, m.encode()) }
