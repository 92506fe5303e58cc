package ratelimit

import (
	"encoding/binary"
	"errors"
)

// A message has its kind, the ID of the node that admitted the requests, and an entry for each key: the length of a
// part of the window, the refill interval of the token bucket, the total, the number of parts, and the count of each,
// the newest first. Except in the legacy kind, the entry continues with the pool, the expiry, the reset and the change
// since the last update. All numbers after the ID are varints. A legacy message without entries is a greeting: its ID
// is that of the sender.

// kind is the first byte of a message.
type kind byte

const (
	kindLegacy     kind = 1 + iota // the counts in files of format 2; sent only as a greeting
	kindUpdate                     // what the sender has admitted in the last interval
	kindSnapshot                   // counts of any age
	kindPositions                  // not counts, but entries of [position]
	kindModels                     // the same entries, for the names of models
	kindTotalParts                 // usage totals
	kindBundle                     // other messages, each after its length; never stored
	kindFarewell                   // no entries: the sender has sent all that it has, and stops
	kindTotalSums                  // the final sums of a total of an old month
)

// maxMessage is the approximate maximum size of a message.
const maxMessage = 1 << 20

// snapshotMessageSize is the approximate size of the messages that a snapshot is made of, and so the minimum size of
// its bundles.
const snapshotMessageSize = 32 << 10

// maxBuffered is about how many bytes of unfinished messages a snapshot holds, with one message for each process.
const maxBuffered = 8 * maxMessage

// header is the start of a message. Encoded, it has headerSize bytes.
type header struct {
	kind kind
	node uint64
}

const headerSize = 9

func newMessage(k kind, node uint64) []byte {
	return binary.LittleEndian.AppendUint64([]byte{byte(k)}, node)
}

// appendTally appends the entry for one tally (the counts of one node) of the counter to a message. The counter must
// have been advanced to now.
//
//nolint:gosec // times are positive
func (c *counter) appendTally(message []byte, t *tally) []byte {
	message = append(message, c.key[:]...)
	message = binary.AppendUvarint(message, uint64(c.partLength))
	message = binary.AppendUvarint(message, uint64(c.refillInterval))
	message = binary.AppendUvarint(message, t.total)

	// The counts of the window's parts follow, the newest first. The oldest are left out if they are empty.
	partCount := int64(keptParts)
	for partCount > 0 && *t.countOfPart(c.currentPart - partCount + 1) == 0 {
		partCount--
	}
	message = append(message, byte(partCount))
	for age := range partCount {
		message = binary.AppendUvarint(message, uint64(*t.countOfPart(c.currentPart - age)))
	}

	message = append(message, byte(min(c.pool, ShortWindowPool))) // the format has no later pool
	message = binary.AppendUvarint(message, uint64(c.expires))
	message = binary.AppendUvarint(message, uint64(c.resetAt))
	return binary.AppendVarint(message, c.unsentCount)
}

var errMessage = errors.New("cannot decode a rate limit message from another node; it may run a newer version")

// mergeMessage merges the entries of a message into the limiter's state, and returns its header. Counters divide their
// window into parts, and the sender's parts may begin up to skew parts before this node's.
func (l *Limiter) mergeMessage(message []byte, writtenAt, skew int64) (from header, err error) {
	if len(message) < headerSize || kind(message[0]) < kindLegacy || kind(message[0]) > kindTotalSums {
		return from, errMessage
	}

	from = header{kind: kind(message[0]), node: binary.LittleEndian.Uint64(message[1:])}
	if from.kind == kindBundle || from.kind == kindFarewell { // a farewell is like an empty bundle
		return from, unbundle(message, func(inner []byte) error {
			_, err := l.mergeMessage(inner, writtenAt, skew)
			return err
		})
	}

	r := reader{rest: message[headerSize:]}
	for len(r.rest) > 0 && !r.failed {
		l.mergeEntry(&r, &from, writtenAt, skew)
	}
	if r.failed {
		return from, errMessage
	}
	return from, nil
}

// mergeEntry reads the next entry of a message and merges it. An invalid one sets r.failed.
func (l *Limiter) mergeEntry(r *reader, from *header, writtenAt, skew int64) {
	switch from.kind {
	case kindLegacy, kindUpdate, kindSnapshot:
		if entry := readCounterEntry(r, from.kind); !r.failed {
			l.mergeRemote(from, &entry, writtenAt, skew)
		}
	case kindTotalParts:
		l.mergeTotalEntry(r, from.node)
	case kindTotalSums:
		l.mergeSumEntries(r)
	case kindModels:
		if namespace, model := readPosition(r); !r.failed { // names are encoded like positions
			l.addModel(namespace, model)
		}
	default: // kindPositions
		if limit, p := readPosition(r); !r.failed {
			l.addPosition(limit, p)
		}
	}
}

// counterEntry is a decoded entry of a message: the counts of one node for one key. See [counter] for the fields.
type counterEntry struct {
	key                        Key
	partLength, refillInterval int64
	total                      uint64
	countByAge                 [keptParts]uint32 // the newest part first
	pool                       Pool
	expires, resetAt, unsent   int64
}

// maxTime bounds the times in messages, so that sums do not overflow.
const maxTime = 1 << 62

// readCounterEntry decodes the entry that appendTally writes. An invalid one sets m.failed.
//
//nolint:gosec // all numbers are bounded
func readCounterEntry(m *reader, k kind) (entry counterEntry) {
	copy(entry.key[:], m.bytes(len(entry.key)))
	entry.partLength = int64(m.numberAtMost(uint64(MaxWindow)/windowParts + 1))
	entry.refillInterval = int64(m.numberAtMost(uint64(entry.partLength) * windowParts))
	entry.total = m.numberAtMost(1 << 63)
	for age := range m.numberAtMost(keptParts) {
		entry.countByAge[age] = uint32(m.numberAtMost(1<<32 - 1))
	}

	m.failed = m.failed || entry.partLength < int64(MinWindow)/windowParts || entry.refillInterval == 0
	if k == kindLegacy {
		entry.pool = UserPool // it has no pool, and may be a paid quota
		return entry
	}

	entry.pool = Pool(m.numberAtMost(uint64(ShortWindowPool)))
	entry.expires = int64(m.numberAtMost(maxTime))
	entry.resetAt = int64(m.numberAtMost(maxTime))
	zigzag := m.numberAtMost(maxTime) // the encoding of binary.AppendVarint
	entry.unsent = int64(zigzag>>1) ^ -int64(zigzag&1)
	return entry
}

// appendTo appends the entry for a position of a limit to a message.
//
//nolint:gosec // times are positive
func (p position) appendTo(message []byte, limit Key) []byte {
	message = binary.AppendUvarint(append(message, limit[:]...), uint64(p.window))
	message = binary.AppendUvarint(message, uint64(p.expires))
	return append(binary.AppendUvarint(message, uint64(len(p.step))), p.step...)
}

// readPosition decodes the entry that appendTo writes.
//
//nolint:gosec // all numbers are bounded
func readPosition(m *reader) (limit Key, p position) {
	copy(limit[:], m.bytes(len(limit)))
	p.window = int64(m.numberAtMost(uint64(MaxWindow)))
	p.expires = int64(m.numberAtMost(maxTime))
	p.step = string(m.bytes(int(m.numberAtMost(maxMessage))))
	return limit, p
}

// reader decodes a message. After a failure, its methods return zero values.
type reader struct {
	rest   []byte
	failed bool
}

func (m *reader) bytes(n int) []byte {
	if m.failed || len(m.rest) < n {
		m.failed = true
		return nil
	}
	read := m.rest[:n]
	m.rest = m.rest[n:]
	return read
}

// numberAtMost reads an unsigned varint, and fails if it is above limit.
func (m *reader) numberAtMost(limit uint64) uint64 {
	n, size := binary.Uvarint(m.rest)
	if m.failed || size <= 0 || n > limit {
		m.failed = true
		return 0
	}
	m.rest = m.rest[size:]
	return n
}
