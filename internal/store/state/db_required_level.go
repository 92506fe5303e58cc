package state

// A release ignores the fields of a resource that it does not know, and such a field may be a guard. So the metadata of
// the database, and thereby of snapshots and backups, records the highest feature level that a command has declared, in
// a field that older releases refuse.
//
// That level never falls, because the log and the snapshots still have a resource after it is deleted. It is not part
// of the state's hash.

// RequiredLevel returns the feature level that a release needs to open this state, or 0 if none is recorded.
func (db *DB) RequiredLevel() int { return int(db.currentMeta().requiredLevel) }

// requireLevel raises m.requiredLevel for a command that has been applied.
func (m *meta) requireLevel(level uint64) {
	// Replaying the log of an older release records nothing. If the node then refuses to start, because that release
	// still runs on other members, its data must stay readable for it.
	if level >= BaseLevel {
		m.requiredLevel = max(m.requiredLevel, level)
	}
}
