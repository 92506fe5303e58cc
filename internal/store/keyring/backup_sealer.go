package keyring

import (
	"context"
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// BackupSealer is like a [Keyring] for the values in a backup. A restore replaces the data keys, so a value that is to
// survive it must be encrypted with one of the backup's. It is not safe for concurrent use.
type BackupSealer struct {
	keyring *Keyring
	sealID  string
	records []state.Record      // the backup's data keys, oldest first
	usable  map[string]*dataKey // by name
	added   []state.Op
}

// SealerOfBackup returns the sealer of a backup, given its seal ID and its records of the kind [state.DataKey].
func (k *Keyring) SealerOfBackup(sealID string, dataKeys []state.Record) *BackupSealer {
	s := &BackupSealer{keyring: k, sealID: sealID, records: slices.Clone(dataKeys), usable: map[string]*dataKey{}}
	keks, _ := k.source.listKEKs(existingKeysOnly) // without keys, nothing is usable, and CheckSecrets says why
	for _, rec := range dataKeys {
		if dk, err := k.decryptBackupKey(rec.Data, keks, sealID, rec.Key.Name); err == nil {
			s.usable[rec.Key.Name] = dk
		}
	}
	return s
}

// Open decrypts a value of the backup.
func (s *BackupSealer) Open(key resource.Key, field, text string) (string, error) {
	parsed, ok := parseSealed(text)
	if !ok {
		return "", errDamaged
	}
	dk := s.usable[parsed.dataKey]
	if dk == nil {
		return "", errLocked
	}
	return dk.openValue(parsed, valueAAD(s.sealID, key, field))
}

// Seal encrypts a value for the backup. If that has no usable data key, it gets one; see [BackupSealer.AddedKeys].
func (s *BackupSealer) Seal(_ context.Context, key resource.Key, field, plain string) (string, error) {
	if len(s.usable) == 0 {
		if err := s.addDataKey(); err != nil {
			return "", err
		}
	}

	var newest string
	for name := range s.usable {
		newest = max(newest, name)
	}
	return s.usable[newest].sealValue(newest, plain, valueAAD(s.sealID, key, field)), nil
}

// AddedKeys returns the operations that add the data keys which Seal has created to the backup.
func (s *BackupSealer) AddedKeys() []state.Op { return s.added }

func (s *BackupSealer) addDataKey() error {
	keks, err := s.keyring.listOrGenerateKEKs()
	if err != nil {
		return err
	}

	name := nextName(s.records)
	dk, err := newDataKey(randomBytes(keySize), keks[0], s.sealID, name)
	if err != nil {
		return err
	}
	data, err := json.Marshal(dk.stored)
	if err != nil {
		return err
	}

	s.usable[name] = dk
	s.added = append(s.added, state.Op{Key: dataKeyRecordKey(name), Data: data})
	return nil
}
