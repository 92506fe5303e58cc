package keyring

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxNamed is how many resources a warning names.
const maxNamed = 100

// CheckSecrets returns a warning for each data key of a backup that this node cannot decrypt, with the resources that
// need it. Data keys encrypt the secret values, and are themselves encrypted with a key-encryption key (KEK).
func (k *Keyring) CheckSecrets(backup io.Reader) (warnings lint.Findings, err error) {
	// Collect the backup's data keys, and the records that use each of them.
	dataKeys := map[string][]byte{}
	recordsByDataKey := map[string][]string{}
	selectsKind := func(kind string) bool { return kind == state.DataKey || mayBeSealed(kind) }
	header, err := state.ScanBackup(backup, selectsKind, func(rec state.Record) error {
		if rec.Key.Kind == state.DataKey {
			dataKeys[rec.Key.Name] = slices.Clone(rec.Data)
			return nil
		}
		names, err := dataKeysOf(rec)
		for _, name := range names {
			recordsByDataKey[name] = append(recordsByDataKey[name], rec.Key.String())
		}
		return err
	})
	if err != nil {
		return nil, err
	}

	keks, keysErr := k.source.listKEKs(existingKeysOnly)
	for _, name := range slices.Sorted(maps.Keys(recordsByDataKey)) {
		// This node may hold the decrypted key although it no longer has its KEK, as after a rotation without a
		// restart.
		k.mu.RLock()
		alreadyDecrypted := k.decryptedDataKeys[string(dataKeys[name])] != nil
		k.mu.RUnlock()
		if _, err := decryptDataKey(dataKeys[name], keks, header.SealID, name); err != nil && !alreadyDecrypted {
			named := recordsByDataKey[name]
			slices.Reverse(named) // secrets before the files of the certificate storage
			if more := len(named) - maxNamed; more > 0 {
				named = append(named[:maxNamed], fmt.Sprintf("and %d more", more))
			}
			warnings = append(warnings, lint.UnreadableBackup.New(
				"this node cannot decrypt %s in the backup: %v", strings.Join(named, ", "), cmp.Or(keysErr, err),
			))
		}
	}
	return warnings, nil
}

// mayBeSealed reports whether the records of a kind can have encrypted values.
func mayBeSealed(name string) bool {
	kind, ok := resource.KindByName(name)
	return name == state.File ||
		(ok && slices.ContainsFunc(kind.Fields, func(f resource.Field) bool { return f.Secret }))
}

// dataKeysOf names the data keys that encrypt the values of a record.
func dataKeysOf(rec state.Record) (names []string, err error) {
	add := func(text string) {
		if s, ok := parseSealed(text); ok {
			names = append(names, s.dataKey)
		}
	}

	if rec.Key.Kind == state.File {
		add(string(rec.Data[min(1, len(rec.Data)):])) // the first byte is the format
		return names, nil
	}

	obj, err := rec.Object()
	if err != nil {
		return nil, err
	}
	for _, field := range resource.SecretFields(obj) {
		add(*field.Value)
	}
	return names, nil
}
