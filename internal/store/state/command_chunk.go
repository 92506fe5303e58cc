package state

import (
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A command that is too large for one log entry is split into chunks. Each chunk is its own entry, stored under its
// hash, and a final small entry lists the hashes. Chunks are reference-counted, because two proposers may send the
// same bytes concurrently. A chunk is released by the command that uses it, or dropped by [batch.dropAbandonedChunks].

// Limits on log entries and pending chunks. Sizes are in bytes.
const (
	// MaxEntry bounds a log entry; a larger command is split.
	MaxEntry = 300 << 10
	// chunkSize is the payload of one chunk.
	chunkSize = 256 << 10
	// chunkBudget limits the total size of stored chunks whose command has not been applied yet.
	chunkBudget = 64 << 20
	// chunkAge is the number of log entries after which an unused chunk is dropped.
	chunkAge = 65_536
	// maxChunks limits the number of chunks in a command.
	maxChunks = MaxCommandSize/chunkSize + 1
)

// ErrChunksMissing is wrapped by an outcome's error when chunks of a large command were dropped before its final
// entry. It is safe to propose the command again from its first chunk.
var ErrChunksMissing = errors.New("parts of the command are missing")

// largeCommand is the final log entry of a command that was split into chunks. It holds the command's total size and
// the hashes of the chunks, in order.
type largeCommand struct {
	size uint64
	sums [][sha256.Size]byte
}

// SplitIntoEntries cuts an encoded command into log entries, to be applied in order. The outcome of the command is the
// outcome of the last entry.
func SplitIntoEntries(command []byte) [][]byte {
	if len(command) <= MaxEntry {
		return [][]byte{command}
	}

	var entries [][]byte
	l := largeCommand{size: uint64(len(command))}
	for rest := command; len(rest) > 0; {
		n := min(chunkSize, len(rest))
		// An entry is an envelope of protobuf fields, whose numbers have the prefix env; see command_envelope.go.
		// The level that the command itself needs is checked after its chunks are reassembled.
		entry := appendVarint([]byte{formatPlain}, envMinVersion, BaseLevel)
		entries = append(entries, appendChecksum(appendString(entry, envChunk, rest[:n])))
		l.sums = append(l.sums, sha256.Sum256(rest[:n]))
		rest = rest[n:]
	}

	last := appendVarint([]byte{formatPlain}, envMinVersion, BaseLevel)
	return append(entries, appendChecksum(appendString(last, envLarge, l.encode())))
}

// The field numbers in the wire form of a [largeCommand].
const (
	largeSizeField = 1
	largeSumField  = 2 // repeated for each hash
)

// encode returns the wire form.
func (l *largeCommand) encode() []byte {
	b := appendVarint(nil, largeSizeField, l.size)
	for _, sum := range l.sums {
		b = appendString(b, largeSumField, sum[:])
	}
	return b
}

// decodeLarge is the inverse of [largeCommand.encode].
func decodeLarge(msg []byte) (*largeCommand, error) {
	l := &largeCommand{}
	err := eachField(msg, func(f field) (err error) {
		switch f.number {
		case largeSizeField:
			l.size, err = f.varint()
		case largeSumField:
			b, err := f.bytes()
			if err != nil || len(b) != sha256.Size || len(l.sums) == maxChunks {
				return errMalformed
			}
			l.sums = append(l.sums, [sha256.Size]byte(b))
		default:
			return unknownFieldError("a large command", f)
		}
		return err
	})
	return l, err
}

// chunkHeader precedes the data of a stored chunk. index is that of the last log entry that carried the chunk, and is
// the chunk's key in bucketChunkOrder.
type chunkHeader struct {
	refCount uint32
	index    uint64
}

const chunkHeaderSize = 12

func (h chunkHeader) prependTo(data []byte) []byte {
	b := binary.BigEndian.AppendUint32(make([]byte, 0, chunkHeaderSize+len(data)), h.refCount)
	b = binary.BigEndian.AppendUint64(b, h.index)
	return append(b, data...)
}

// cutChunkHeader splits a stored chunk into its header and its data.
func cutChunkHeader(value []byte) (chunkHeader, []byte, error) {
	if len(value) < chunkHeaderSize {
		return chunkHeader{}, nil, fmt.Errorf("stored chunk: %w", errMalformed)
	}
	header := chunkHeader{refCount: binary.BigEndian.Uint32(value), index: binary.BigEndian.Uint64(value[4:])}
	return header, value[chunkHeaderSize:], nil
}

// putChunk stores a chunk, or increments its reference count if it is already stored. Either way it becomes the newest
// chunk, and so the last to be dropped.
func (b *batch) putChunk(index uint64, data []byte) error {
	chunks := b.tx.Bucket(bucketChunks)
	order := b.tx.Bucket(bucketChunkOrder)
	sum := sha256.Sum256(data)
	header := chunkHeader{index: index}

	if old := chunks.Get(sum[:]); old != nil {
		oldHeader, _, err := cutChunkHeader(old)
		if err != nil {
			return err
		}
		if err := order.Delete(indexKey(oldHeader.index)); err != nil {
			return err
		}
		header.refCount = oldHeader.refCount
	} else {
		b.meta.chunkBytes += uint64(len(data))
	}

	header.refCount++
	if err := order.Put(indexKey(index), sum[:]); err != nil {
		return err
	}
	if err := chunks.Put(sum[:], header.prependTo(data)); err != nil {
		return err
	}
	return b.dropAbandonedChunks(index)
}

// dropAbandonedChunks garbage-collects stored chunks, oldest first, until their total size is within chunkBudget and
// all are fewer than chunkAge log entries old. The result depends only on the log, so all nodes drop the same chunks.
func (b *batch) dropAbandonedChunks(index uint64) error {
	order := b.tx.Bucket(bucketChunkOrder)
	for {
		key, sum := order.Cursor().First()
		if key == nil {
			return nil
		}
		if len(key) != 8 {
			return fmt.Errorf("order of chunks: %w", errMalformed)
		}

		chunkIndex := binary.BigEndian.Uint64(key)
		if b.meta.chunkBytes <= chunkBudget && chunkIndex+chunkAge > index {
			return nil
		}
		if err := b.dropChunk(key, sum); err != nil {
			return err
		}
	}
}

// dropChunk deletes the chunk with the given hash, whatever its reference count.
func (b *batch) dropChunk(orderKey, sum []byte) error {
	chunks := b.tx.Bucket(bucketChunks)
	_, data, err := cutChunkHeader(chunks.Get(sum))
	if err != nil {
		return err
	}

	b.meta.chunkBytes -= uint64(len(data))
	if err := chunks.Delete(sum); err != nil {
		return err
	}
	return b.tx.Bucket(bucketChunkOrder).Delete(orderKey)
}

// assembleChunks joins a command's chunks and releases its references to them. If the command must be rejected,
// rejection gives the reason. err reports a database failure.
func (b *batch) assembleChunks(large *largeCommand) (command []byte, rejection, err error) {
	chunks := b.tx.Bucket(bucketChunks)
	const slack = 1024 // Encode checks the size before it appends the checksum
	if large.size > MaxCommandSize+slack {
		rejection = resource.Errorf(resource.TooLarge, "a command must not be larger than %d bytes", MaxCommandSize)
		return nil, rejection, nil
	}

	command = make([]byte, 0, large.size)
	for _, sum := range large.sums {
		value := chunks.Get(sum[:])
		if value == nil {
			rejection = &resource.Error{
				Code: resource.Overloaded, Message: "too many large changes at once; try again", Err: ErrChunksMissing,
			}
			continue // the remaining chunks must still be released
		}

		header, data, err := cutChunkHeader(value)
		if err != nil {
			return nil, nil, err
		}
		if uint64(len(command)+len(data)) > large.size {
			return nil, resource.Errorf(resource.BadRequest, "a command does not match its declared size"), nil
		}

		command = append(command, data...)
		if err := b.releaseChunk(sum[:], header, data); err != nil {
			return nil, nil, err
		}
	}

	if rejection == nil && uint64(len(command)) != large.size {
		rejection = resource.Errorf(resource.BadRequest, "a command does not match its declared size")
	}
	return command, rejection, nil
}

// releaseChunk removes one reference to the stored chunk with the given hash, and deletes it if that was the last.
func (b *batch) releaseChunk(sum []byte, header chunkHeader, data []byte) error {
	if header.refCount <= 1 {
		return b.dropChunk(indexKey(header.index), sum)
	}
	header.refCount--
	return b.tx.Bucket(bucketChunks).Put(sum, header.prependTo(data))
}

// countChunks returns the total size of the stored chunks, to recompute meta.chunkBytes after loading a snapshot.
func countChunks(tx *bolt.Tx) (uint64, error) {
	var total uint64
	err := tx.Bucket(bucketChunks).ForEach(func(_, value []byte) error {
		_, data, err := cutChunkHeader(value)
		total += uint64(len(data))
		return err
	})
	return total, err
}
