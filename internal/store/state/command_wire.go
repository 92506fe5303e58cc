package state

import (
	"errors"
	"fmt"
	"hash/crc32"

	"google.golang.org/protobuf/encoding/protowire"
)

// This package encodes its small messages with protowire instead of generated code, for two reasons. The encoding must
// be identical on every node and in every version, which generated code does not promise. Decoding must also detect
// unknown fields instead of keeping them silently.

// firstIgnorableField is the lowest field number that a decoder may skip if it does not know the field. An unknown
// field with a lower number is an error, because it holds essential data from a newer version.
const firstIgnorableField protowire.Number = 100

// checksumField is the last field of messages that are stored: a CRC-32C of all bytes before it.
const checksumField protowire.Number = 15

var errMalformed = errors.New("malformed message")

// newerFormatError reports a format, field or operation that this release does not know, presumably from a newer
// release.
type newerFormatError struct{ what string }

func (e *newerFormatError) Error() string { return e.what }

func newerFormatErrorf(format string, args ...any) error {
	return &newerFormatError{fmt.Sprintf(format, args...)}
}

// field is one decoded protobuf field. Varint and fixed-size values are in value, and length-delimited values are in
// data.
type field struct {
	number protowire.Number
	typ    protowire.Type
	value  uint64
	data   []byte
}

// varint returns the value of a varint field, or an error for another wire type.
func (f field) varint() (uint64, error) {
	if f.typ != protowire.VarintType {
		return 0, errMalformed
	}
	return f.value, nil
}

// bytes returns the value of a length-delimited field, or an error for another wire type.
func (f field) bytes() ([]byte, error) {
	if f.typ != protowire.BytesType {
		return nil, errMalformed
	}
	return f.data, nil
}

// eachField calls read for every field of a protobuf message, and stops at its first error. Field data aliases msg.
func eachField(msg []byte, read func(field) error) error {
	for len(msg) > 0 {
		number, typ, n := protowire.ConsumeTag(msg)
		if n < 0 { // protowire reports errors as negative lengths
			return errMalformed
		}
		msg = msg[n:]

		f := field{number: number, typ: typ}
		switch typ {
		case protowire.VarintType:
			f.value, n = protowire.ConsumeVarint(msg)
		case protowire.BytesType:
			f.data, n = protowire.ConsumeBytes(msg)
		case protowire.Fixed32Type:
			var v uint32
			v, n = protowire.ConsumeFixed32(msg)
			f.value = uint64(v)
		case protowire.Fixed64Type:
			f.value, n = protowire.ConsumeFixed64(msg)
		default:
			return errMalformed
		}

		if n < 0 {
			return errMalformed
		}
		msg = msg[n:]
		if err := read(f); err != nil {
			return err
		}
	}
	return nil
}

// unknownFieldError returns the error for an unrecognized field, or nil if the field is ignorable.
func unknownFieldError(message string, f field) error {
	if f.number >= firstIgnorableField {
		return nil
	}
	return newerFormatErrorf("%s has the unknown field %d", message, f.number)
}

// appendVarint appends a varint field. As in protobuf, a zero is omitted.
func appendVarint(b []byte, n protowire.Number, v uint64) []byte {
	if v == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, n, protowire.VarintType), v)
}

// appendString appends a length-delimited field. As in protobuf, an empty value is omitted.
func appendString[T string | []byte](b []byte, n protowire.Number, v T) []byte {
	if len(v) == 0 {
		return b
	}
	b = protowire.AppendTag(b, n, protowire.BytesType)
	b = protowire.AppendVarint(b, uint64(len(v)))
	return append(b, v...)
}

// checksumSize is how many bytes [appendChecksum] adds: a tag and a fixed32.
const checksumSize = 5

// checksum returns the CRC-32C of b. crc32.MakeTable returns a shared table, so it is cheap to call.
func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func appendChecksum(b []byte) []byte {
	sum := checksum(b)
	return protowire.AppendFixed32(protowire.AppendTag(b, checksumField, protowire.Fixed32Type), sum)
}

// cutChecksum verifies and removes the checksum at the end of a message.
func cutChecksum(b []byte) ([]byte, error) {
	if len(b) < checksumSize {
		return nil, errMalformed
	}

	body := b[:len(b)-checksumSize]
	tail := b[len(b)-checksumSize:]
	number, typ, n := protowire.ConsumeTag(tail)
	if n < 0 || number != checksumField || typ != protowire.Fixed32Type {
		return nil, errMalformed
	}

	sum, _ := protowire.ConsumeFixed32(tail[n:])
	if sum != checksum(body) {
		return nil, errors.New("checksum does not match: the bytes are damaged")
	}
	return body, nil
}
