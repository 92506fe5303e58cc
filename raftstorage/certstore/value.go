package certstore

import (
	"context"
	"errors"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The first byte of a stored value gives its format.
const (
	formatPlain  = 'p' // unencrypted
	formatSealed = 's' // encrypted by the keyring and bound to its path
)

// sealField is the field argument of [Keys.Seal] and [Keys.Open] for all stored values.
const sealField = "value"

// errFormat reports a value that is corrupt or was written by a newer version.
var errFormat = errors.New("the stored value is of an unknown format")

// encode returns the stored form of a value. Certmagic's storage test values are encrypted too, so that its test fails
// if the keyring does not work.
func (s *Storage) encode(ctx context.Context, name string, value []byte) ([]byte, error) {
	if mayStoreUnencrypted(name) {
		return append([]byte{formatPlain}, value...), nil
	}

	text, err := s.keys.Seal(ctx, fileKey(name), sealField, string(value))
	if err != nil {
		return nil, err
	}
	return append([]byte{formatSealed}, text...), nil
}

// decode undoes encode.
func (s *Storage) decode(rec state.Record) ([]byte, error) {
	if len(rec.Data) == 0 {
		return nil, errFormat
	}
	switch rest := rec.Data[1:]; rec.Data[0] {
	case formatPlain:
		return rest, nil
	case formatSealed:
		value, err := s.keys.Open(rec.Key, sealField, string(rest))
		return []byte(value), err
	}
	return nil, errFormat
}
