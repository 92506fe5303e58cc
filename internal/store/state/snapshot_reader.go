package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"io"
	"strings"

	"github.com/klauspost/compress/zstd"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ReadSnapshotHeader reads a snapshot's header. It does not verify the rest.
func ReadSnapshotHeader(r io.Reader) (SnapshotHeader, error) {
	m, _, err := readHeader(bufio.NewReader(r), sha256.New())
	if err != nil {
		return SnapshotHeader{}, fmt.Errorf("read snapshot: %w", err)
	}
	return m.header(), nil
}

// VerifySnapshot reads a whole snapshot and checks that it is complete and undamaged.
func VerifySnapshot(r io.Reader) (SnapshotHeader, error) {
	m, err := readSnapshot(r, snapshotMagic, func(section, []byte, []byte) error { return nil })
	if err != nil {
		return SnapshotHeader{}, fmt.Errorf("read snapshot: %w", err)
	}
	return m.header(), nil
}

type byteReader interface {
	io.Reader
	io.ByteReader
}

// readHeader reads everything before the compressed part, and adds it to sum. It returns the metadata, and the magic
// string that tells a snapshot from a backup.
func readHeader(r byteReader, sum hash.Hash) (m meta, magic string, err error) {
	start := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(r, start); err != nil {
		return m, "", truncationError(err)
	}

	magic = string(start[:len(snapshotMagic)])
	if magic != snapshotMagic && magic != backupMagic {
		return m, "", errors.New("it is neither a snapshot nor a backup")
	}
	if v := start[len(snapshotMagic)]; v != snapshotVersion {
		return m, "", newerFormatErrorf("it has the unknown version %d", v)
	}
	sum.Write(start)

	msg, err := readMessage(r, sum, maxHeaderSize)
	if err != nil {
		return m, "", err
	}
	m, err = decodeMeta(msg)
	if err == nil && m.format != fileFormat {
		err = newerFormatErrorf("it has the unknown format %d", m.format)
	}
	return m, magic, err
}

// readSnapshot reads a whole snapshot or backup, depending on magic, calls add for each record, and returns the
// metadata of the header. The checksum comes last, so the caller must not trust the records until readSnapshot returns
// without an error. It allocates little more than the largest record, whatever lengths the input declares.
func readSnapshot(r io.Reader, magic string, add func(s section, key, value []byte) error) (meta, error) {
	sum := sha256.New()
	in := bufio.NewReaderSize(r, 64<<10)
	m, foundMagic, err := readHeader(in, sum)
	if err != nil {
		return m, err
	}
	if foundMagic != magic {
		return m, fmt.Errorf("it is a %s and not a %s", magicName(foundMagic), magicName(magic))
	}

	dec, err := zstd.NewReader(
		in, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxWindow(8<<20), zstd.WithDecoderLowmem(true),
	)
	if err != nil {
		return m, err
	}
	defer dec.Close()

	body := bufio.NewReaderSize(dec, 64<<10)
	count, err := readRecords(body, sum, magic, add)
	if err != nil {
		return m, err
	}
	return m, readTrailer(body, sum, count)
}

// readRecords reads and hashes the records up to the end marker, checks their order, and calls add for each. magic says
// whether they belong to a snapshot or a backup.
func readRecords(
	body byteReader, sum hash.Hash, magic string, add func(s section, key, value []byte) error,
) (count uint64, _ error) {
	var lastSection section
	var lastKey []byte
	for {
		msg, err := readMessage(body, sum, maxRecordSize)
		if err != nil {
			return 0, err
		}
		if len(msg) == 0 { // the end marker
			return count, nil
		}

		recordSection, key, value, err := decodeRecord(msg)
		if err != nil {
			return 0, err
		}
		if recordSection == sectionUsage && magic != backupMagic { // only backups have this section
			return 0, errMalformed
		}
		if recordSection < lastSection || (recordSection == lastSection && bytes.Compare(key, lastKey) <= 0) {
			return 0, errors.New("its records are out of order")
		}

		count++
		lastSection = recordSection
		lastKey = append(lastKey[:0], key...)
		if err := add(recordSection, key, value); err != nil {
			return 0, err
		}
	}
}

func magicName(magic string) string {
	if magic == backupMagic {
		return "backup"
	}
	return "snapshot"
}

// readTrailer checks the number of records (8 bytes) and the checksum that end a snapshot, and that nothing follows
// them.
func readTrailer(body io.Reader, sum hash.Hash, count uint64) error {
	trailer := make([]byte, 8+sha256.Size)
	if _, err := io.ReadFull(body, trailer); err != nil {
		return truncationError(err)
	}

	sum.Write(trailer[:8])
	switch {
	case binary.BigEndian.Uint64(trailer) != count:
		return errors.New("records are missing")
	case !bytes.Equal(sum.Sum(nil), trailer[8:]):
		return errors.New("its checksum does not match: the bytes are damaged")
	}

	if n, err := io.CopyN(io.Discard, body, 1); n != 0 || !errors.Is(err, io.EOF) {
		return errors.New("it has trailing data")
	}
	return nil
}

// decodeRecord is the inverse of [recordWriter.writeRecord].
func decodeRecord(msg []byte) (s section, key, value []byte, err error) {
	err = eachField(msg, func(f field) (err error) {
		switch f.number {
		case 1:
			var v uint64
			v, err = f.varint()
			s = section(v)
		case 2:
			key, err = f.bytes()
		case 3:
			value, err = f.bytes()
		default:
			return unknownFieldError("a record", f)
		}
		return err
	})
	if err == nil && (s < sectionResource || s > sectionUsage) {
		err = newerFormatErrorf("it has the unknown section %d", s)
	}
	return s, key, value, err
}

// decodeResource decodes and checks a record of the resource section.
func decodeResource(recordKey, value []byte) (resource.Key, *storedValue, error) {
	kind, item, hasKind := strings.Cut(string(recordKey), "\x00")
	key, hasName := splitItemKey(kind, []byte(item))
	if !hasKind || !hasName || checkKey(key) != nil {
		return key, nil, errMalformed
	}

	stored, err := decodeStored(value, withLinks)
	if err == nil {
		err = change{typ: putResource, key: key, refs: stored.refs, claims: stored.claims}.check()
	}
	if err != nil {
		return key, nil, damagedError(key, err)
	}
	return key, stored, nil
}

// readMessage reads and hashes a length-prefixed message. It allocates as bytes arrive rather than trusting the length.
func readMessage(r byteReader, sum hash.Hash, limit uint64) ([]byte, error) {
	size, err := binary.ReadUvarint(r)
	if err != nil {
		return nil, truncationError(err)
	}
	if size > limit {
		return nil, fmt.Errorf("it has a record of %d bytes", size)
	}

	sum.Write(binary.AppendUvarint(nil, size))
	var buf bytes.Buffer
	if n, err := io.CopyN(&buf, r, int64(size)); err != nil || n != int64(size) {
		return nil, truncationError(err)
	}
	sum.Write(buf.Bytes())
	return buf.Bytes(), nil
}

// truncationError replaces an EOF error with a message for users. It returns other errors unchanged.
func truncationError(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return errors.New("it is damaged or truncated")
	}
	return err
}
