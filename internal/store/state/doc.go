// Package state is DGate's replicated state machine. It applies commands to a bbolt file, checks references and
// claims, notifies subscribers of changes, and writes and reads snapshots.
//
// Applying is a pure function of the command and the stored state. It reads no clock, random numbers or
// configuration, so all nodes that apply the same log hold the same bytes, which a rolling hash verifies.
//
// The package depends on neither Raft nor Caddy. It does not order commands, validate individual resources (package
// resource does), compile modules or log. Package raftstorage drives it.
//
// # Files
//
// A directory belongs to one open [DB]. It holds state.db, which is written without fsync: the Raft log makes writes
// durable, and state.db can always be rebuilt from it. The file named dirty exists while the state is open. If
// [Open] finds it, state.db is deleted and must be rebuilt.
//
// # Commands
//
// A log entry is one format byte and a protobuf message (see command_envelope.go for the fields). The proposer computes
// references, claims and fingerprints and includes them, so that two versions of the program never derive different
// indexes from the same entry. A node does not apply an entry that it does not understand: it halts with an error
// ([DB.HaltErr]) and keeps serving its current state.
//
// # Snapshots and backups
//
// A snapshot is the whole state, and replaces a node's own when restored. A backup holds user data. It is restored by
// a command ([Restore]), on all nodes or none, and cluster membership data is kept. Both are fully verified before
// anything changes.
//
// # Source files
//
// A file's name begins with its subject:
//
//   - db: the [DB], its file and its layout, and rebuilding it after a crash
//   - command: commands, their encoding, and the feature levels that keep new ones from older nodes
//   - apply: checking and applying log entries: preconditions (apply_plan.go), refusing to delete what is in use and
//     duplicate route paths (apply_references.go), retries (apply_dedupe.go), expiring documents (apply_expiry.go)
//     and schema changes (apply_pending_schema.go)
//   - reader: reading the state, and waiting for changes
//   - history: who changed what, and how long that is kept
//   - snapshot: writing, reading and restoring snapshots
//   - backup: writing and restoring backups; package store/backup schedules them, and raftstorage uploads them
//   - errors: the error types
package state
