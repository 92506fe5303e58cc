package keyring

import (
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// FileName is the usual name of a generated key file, in the data directory.
const FileName = "encryption.key"

// Source says where KEKs come from.
type Source struct {
	// Keys returns the configured KEKs. The first one encrypts, and all of them decrypt. The result may change while
	// the program runs. Keys may be nil.
	Keys func() []*KEK
	// File is the path of a key file, or "". If the file exists, its key decrypts. Without configured KEKs it also
	// encrypts, and the file is generated when it is first needed.
	File string
}

// The values of the argument of [Source.listKEKs].
const (
	existingKeysOnly = false
	generateKeyFile  = true
)

// listKEKs lists the key-encryption keys (KEKs), beginning with the one that encrypts. If generate is true, the list is
// never empty: the key file is created if necessary.
func (s Source) listKEKs(generate bool) ([]*KEK, error) {
	var keks []*KEK
	if s.Keys != nil {
		keks = s.Keys()
	}
	if s.File == "" {
		if len(keks) == 0 && generate {
			return nil, errors.New("there is no encryption key")
		}
		return keks, nil
	}

	key, err := readKey(s.File)
	if errors.Is(err, fs.ErrNotExist) {
		if len(keks) > 0 || !generate {
			return keks, nil
		}
		key = randomBytes(keySize)
		err = writeKey(s.File, key)
	}
	if err != nil {
		return nil, fmt.Errorf("encryption key file: %w", err)
	}
	return append(slices.Clip(keks), &KEK{key: key}), nil
}

func readKey(path string) ([]byte, error) {
	content, err := os.ReadFile(path) //nolint:gosec // the operator says where the data is
	if err != nil {
		return nil, err
	}
	decoded, err := text.DecodeCredential(string(content))
	if err != nil {
		return nil, fmt.Errorf("%s: %w, or restore it from a backup", path, err)
	}

	key := parseKey(decoded)
	if key == nil {
		return nil, fmt.Errorf("%s does not hold 32 bytes as hex or base64; restore it from a backup", path)
	}
	return key, nil
}

// writeKey writes a key file atomically and durably. The directory belongs to one process, and the caller prevents
// concurrent calls.
func writeKey(path string, key []byte) error {
	if err := atomicfile.Remove(path + ".new"); err != nil { // a leftover may have other permissions
		return err
	}
	const sync = true
	return atomicfile.Write(path, []byte(hex.EncodeToString(key)+"\n"), sync)
}
