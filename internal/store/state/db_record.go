package state

import (
	"fmt"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Record is a resource as it is stored.
type Record struct {
	Key resource.Key
	// Data is the resource as [resource.Encode] wrote it.
	Data []byte
	// CreatedAt is when the resource was first stored, UTC.
	CreatedAt time.Time
	// UpdatedAt is when the resource last changed, in UTC.
	UpdatedAt time.Time
	// Version grows with every change. It is the index of the log entry that last changed the resource, plus an offset
	// if a command has made the versions jump; see [Command.Anew].
	Version uint64
	// Fingerprint summarizes the part of the resource that other resources are validated against, such as a
	// collection's schema. It is empty if there is no such part.
	Fingerprint string
}

// Object decodes the record, and sets the object's timestamps and version. It fails if a newer release wrote a kind or
// data that this release cannot decode.
func (r Record) Object() (resource.Object, error) {
	kind, ok := resource.KindByName(r.Key.Kind)
	if !ok {
		return nil, fmt.Errorf("stored %s: the kind is unknown to this version", r.Key)
	}
	obj, err := resource.DecodeStored(kind, r.Data)
	if err != nil {
		return nil, err
	}

	meta := obj.Metadata()
	meta.CreatedAt = r.CreatedAt
	meta.UpdatedAt = r.UpdatedAt
	meta.Version = r.Version
	return obj, nil
}

// storedValue is the value of a resource in the database.
type storedValue struct {
	created, updated int64 // nanoseconds since 1970
	version          uint64
	data             []byte
	refs             []resource.Reference
	claims           []resource.Claim
	fingerprint      string
	expires          int64 // Unix time in milliseconds; 0 means never
}

// Protobuf field numbers of a stored resource.
const (
	recCreated     protowire.Number = 1
	recUpdated     protowire.Number = 2
	recVersion     protowire.Number = 3
	recData        protowire.Number = 4
	recRef         protowire.Number = 5
	recClaim       protowire.Number = 6
	recFingerprint protowire.Number = 7
	recExpires     protowire.Number = 8
)

func (s *storedValue) encode() []byte {
	b := make([]byte, 0, len(s.data)+128)
	b = appendVarint(b, recCreated, uint64(s.created))
	b = appendVarint(b, recUpdated, uint64(s.updated))
	b = appendVarint(b, recVersion, s.version)
	b = appendString(b, recData, s.data)
	b = appendLinks(b, recRef, recClaim, s.refs, s.claims)
	b = appendString(b, recFingerprint, s.fingerprint)
	b = appendVarint(b, recExpires, uint64(s.expires))
	return appendChecksum(b)
}

// The values of the argument decodeLinks of [decodeStored].
const (
	withLinks    = true
	withoutLinks = false
)

// decodeStored decodes a stored resource. Its links are decoded only if decodeLinks is true: its references to other
// resources, and its claims on things that only one resource may have. The result's data field shares memory with
// value, whereas its strings are copies.
func decodeStored(value []byte, decodeLinks bool) (*storedValue, error) {
	body, err := cutChecksum(value)
	if err != nil {
		return nil, err
	}

	s := &storedValue{}
	err = eachField(body, func(f field) (err error) {
		var v uint64
		switch f.number {
		case recCreated:
			v, err = f.varint()
			s.created = int64(v)
		case recUpdated:
			v, err = f.varint()
			s.updated = int64(v)
		case recVersion:
			s.version, err = f.varint()
		case recData:
			s.data, err = f.bytes()
		case recRef:
			if decodeLinks {
				return decodeRef(f, &s.refs)
			}
		case recClaim:
			if decodeLinks {
				return decodeClaim(f, &s.claims)
			}
		case recFingerprint:
			s.fingerprint, err = f.string()
		case recExpires:
			v, err = f.varint()
			s.expires = int64(v)
		default:
			return unknownFieldError("a stored resource", f)
		}
		return err
	})
	return s, err
}

// record returns s as a Record, with a copy of the data.
func (s *storedValue) record(key resource.Key) Record {
	return Record{
		Key:         key,
		Data:        append([]byte(nil), s.data...),
		CreatedAt:   time.Unix(0, s.created).UTC(),
		UpdatedAt:   time.Unix(0, s.updated).UTC(),
		Version:     s.version,
		Fingerprint: s.fingerprint,
	}
}
