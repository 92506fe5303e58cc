package keyring

import (
	"cmp"
	"io"
	"maps"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// maxNamed is how many resources an error names.
const maxNamed = 100

// CheckSecrets returns an error if this node cannot decrypt a data key of a backup. It names the resources that need
// the key. Data keys encrypt the secret values, and are themselves encrypted with a key-encryption key (KEK).
func (k *Keyring) CheckSecrets(backup io.Reader) error {
	contents, err := scanDataKeys(backup)
	if err != nil {
		return err
	}

	keks, cause := k.source.listKEKs(existingKeysOnly)
	var unreadable []string
	for _, name := range slices.Sorted(maps.Keys(contents.recordsByDataKey)) {
		if _, err := k.decryptBackupKey(contents.dataKeys[name], keks, contents.header.SealID, name); err != nil {
			unreadable = append(unreadable, contents.recordsByDataKey[name]...)
			cause = cmp.Or(cause, err)
		}
	}
	if len(unreadable) == 0 {
		return nil
	}

	slices.Reverse(unreadable) // secrets before the files of the certificate storage
	return resource.Errorf(resource.Conflict,
		"nothing was restored, because this node cannot decrypt %s in the backup: %v; "+
			"configure the encryption key that the backup was made with, or if that is lost, use --drop-unreadable",
		text.JoinFirst(unreadable, maxNamed), cause,
	)
}

// decryptBackupKey decrypts a data key of a backup, whose seal ID is cluster.
func (k *Keyring) decryptBackupKey(stored []byte, keks []*KEK, cluster, name string) (*dataKey, error) {
	// This node may hold the decrypted key although it no longer has its KEK, as after a rotation without a restart.
	k.mu.RLock()
	dk := k.decryptedDataKeys[string(stored)]
	k.mu.RUnlock()
	if dk != nil {
		return dk, nil
	}
	return decryptDataKey(stored, keks, cluster, name)
}

// backupKeys describes how the values in a backup are encrypted.
type backupKeys struct {
	header           state.SnapshotHeader
	dataKeys         map[string][]byte   // still encrypted, by name
	recordsByDataKey map[string][]string // the records that use each data key
}

// scanDataKeys reads the data keys of a backup, and finds the records that use them.
func scanDataKeys(backup io.Reader) (backupKeys, error) {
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
	return backupKeys{header: header, dataKeys: dataKeys, recordsByDataKey: recordsByDataKey}, err
}

// mayBeSealed reports whether the records of a kind can have encrypted values.
func mayBeSealed(name string) bool {
	kind, ok := resource.KindByName(name)
	return name == state.File ||
		(ok && slices.ContainsFunc(kind.Fields, func(f resource.Field) bool { return f.Secret }))
}

// dataKeysOf names the data keys that encrypt the values of a record.
func dataKeysOf(rec state.Record) ([]string, error) {
	var values []string
	if rec.Key.Kind == state.File {
		values = []string{string(rec.Data[min(1, len(rec.Data)):])} // the first byte is the format
	} else {
		obj, err := rec.Object()
		if err != nil {
			return nil, err
		}
		for _, field := range resource.SecretFields(obj) {
			values = append(values, *field.Value)
		}
	}

	var names []string
	for _, value := range values {
		if s, ok := parseSealed(value); ok {
			names = append(names, s.dataKey)
		}
	}
	return names, nil
}
