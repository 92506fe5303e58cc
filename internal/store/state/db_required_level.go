package state

import (
	"encoding/json"
	"slices"

	bolt "go.etcd.io/bbolt"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// A release ignores the fields of a resource that it does not know, and such a field may be a guard. So the metadata of
// the database, and thereby of snapshots and backups, records the feature level that the resources require, in a field
// that older releases refuse.
//
// The level of the database never falls, because the log and the snapshots still have a resource after it is deleted.
// It is not part of the state's hash.

const (
	// levelRecording must be enabled before a required level is recorded. Releases below it refuse any recorded level,
	// even their own, and such a member must still be able to install a snapshot.
	levelRecording = 20
	// lowestRecordedLevel is the lowest level that is recorded. The data of older levels stays readable for the
	// releases that have always opened it.
	lowestRecordedLevel = 19
)

// RequiredLevel returns the [FeatureLevel] that a release needs to open this state, or 0 if none is recorded.
func (db *DB) RequiredLevel() int { return int(db.currentMeta().requiredLevel) }

// noteCommandLevel raises m.requiredLevel for a command that has been applied in tx.
func (m *meta) noteCommandLevel(tx *bolt.Tx, env *envelope) error {
	setsEnabledLevel := func(c change) bool { return c.key == enabledLevelKey() }
	if slices.ContainsFunc(env.command.changes, setsEnabledLevel) {
		return m.noteStoredLevels(tx)
	}

	if env.level < lowestRecordedLevel || env.level <= m.requiredLevel {
		return nil
	}
	enabled, err := enabledLevel(tx)
	if err == nil && enabled >= levelRecording {
		m.requiredLevel = env.level
	}
	return err
}

// noteStoredLevels raises m.requiredLevel for all resources in tx, which an older release may have stored.
func (m *meta) noteStoredLevels(tx *bolt.Tx) error {
	level, err := levelToRecord(tx, anyKind)
	m.requiredLevel = max(m.requiredLevel, level)
	return err
}

// levelToRecord returns the level to record for the resources of the wanted kinds, or 0. It reads all of them.
func levelToRecord(tx *bolt.Tx, wanted func(kind string) bool) (uint64, error) {
	enabled, err := enabledLevel(tx)
	if err != nil || enabled < levelRecording {
		return 0, err
	}

	level := 1
	resources := tx.Bucket(bucketResources)
	err = resources.ForEachBucket(func(kind []byte) error {
		if !wanted(string(kind)) {
			return nil
		}
		return resources.Bucket(kind).ForEach(func(k, v []byte) error {
			key, _ := splitItemKey(string(kind), k)
			stored, err := decodeStored(v, withoutLinks)
			if err != nil {
				return damagedError(key, err)
			}
			level = max(level, levelOfData(key, stored.data))
			return nil
		})
	})
	if err != nil || level < lowestRecordedLevel {
		return 0, err
	}
	return uint64(level), nil
}

func anyKind(string) bool { return true }

func enabledLevelKey() resource.Key { return resource.Key{Kind: Setting, Name: "level"} }

// enabledLevel returns the feature level that the cluster has enabled. It is 1 if none is stored.
func enabledLevel(tx *bolt.Tx) (int, error) {
	level := 1
	stored, err := getStored(tx, enabledLevelKey())
	if err != nil || stored == nil {
		return level, err
	}

	_ = json.Unmarshal(stored.data, &level) // the leader writes a number; on error, level stays 1
	return level, nil
}
