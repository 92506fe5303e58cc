package certstore

import (
	"context"
	"errors"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The first byte of a stored value gives its format.
const (
	plain  = 'p' // unencrypted
	sealed = 's' // encrypted by the keyring and bound to its path
)

// field is the field argument of [Keys.Seal] and [Keys.Open] for all stored values.
const field = "value"

// errFormat reports a value that is corrupt or was written by a newer version.
var errFormat = errors.New("the stored value is of an unknown format")

// encode returns the stored form of a value. Certmagic's storage test values are encrypted too, so that its test fails
// if the keyring does not work.
func (s *Storage) encode(ctx context.Context, name string, value []byte) ([]byte, error) {
	if isPublic(name) {
		return append([]byte{plain}, value...), nil
	}
	text, err := s.keys.Seal(ctx, fileKey(name), field, string(value))
	if err != nil {
		return nil, err
	}
	return append([]byte{sealed}, text...), nil
}

// decode undoes encode.
func (s *Storage) decode(rec state.Record) ([]byte, error) {
	if len(rec.Data) == 0 {
		return nil, errFormat
	}
	switch rest := rec.Data[1:]; rec.Data[0] {
	case plain:
		return rest, nil
	case sealed:
		value, err := s.keys.Open(rec.Key, field, string(rest))
		return []byte(value), err
	}
	return nil, errFormat
}
