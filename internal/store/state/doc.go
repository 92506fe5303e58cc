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
// The database:
//
//   - db.go: opening and closing a [DB]; db_file.go: verifying state.db, and deleting it after a crash
//   - db_keys.go: the buckets and their keys; db_record.go: the stored form of a resource
//   - db_meta.go: the file format, the cluster ID, and how versions jump ahead after a restore or a recovery
//   - db_reserved_kinds.go: the kinds that only the store uses
//   - errors.go: the error types
//
// Encoding commands:
//
//   - command.go: operations and conditions, and the limits on a command's size and number of operations
//   - command_envelope.go: the fields of a log entry; command_wire.go: protobuf helpers, and rejecting newer formats
//   - command_chunk.go: splitting a large command into several entries
//   - command_level.go: the feature levels, and which one a command needs
//   - command_increment.go: the results of increments; command_instances.go: lists of instances
//
// Applying commands:
//
//   - apply.go: applying entries, and updating the rolling hash; apply_hashes.go: recent hashes, to compare nodes
//   - apply_plan.go: checking preconditions, and computing the effect of each operation
//   - apply_references.go: refusing to delete what is in use, and duplicates of unique values such as route paths
//   - apply_fingerprints.go: refusing a write whose dependency has changed since it was validated
//   - apply_pending_schema.go: changing the schema of a collection that has documents
//   - apply_dedupe.go: applying a retried command only once
//   - apply_expiry.go: expiring documents; apply_accounts.go: the storage that idempotency keys take
//
// Reading, and the history:
//
//   - reader.go: getting and listing resources; reader_offline.go: listing names without opening a [DB]
//   - reader_feed.go: subscribing to changes; reader_wait.go: waiting for an index or a version
//   - reader_rewind.go: the earlier values of documents, for rehearsals
//   - history.go: recording changes, and how many are kept for how long; history_reader.go: reading them
//   - history_origin.go: the author of a change, and which commands are recorded
//   - history_canary.go: the events of canaries
//
// Snapshots and backups:
//
//   - snapshot.go: the format, and writing it; snapshot_reader.go: reading it; snapshot_restore.go: restoring a
//     snapshot
//   - backup.go: what a backup holds, and verifying one. Package store/backup schedules backups.
//   - backup_edit.go: copying a backup without some of its resources; backup_patch.go: with other resources
//   - backup_parts.go: the [Restore] command, and reading the parts that raftstorage has uploaded
//   - backup_restore.go: what a restore replaces, and what survives it
//   - backup_last_restore.go: the record of the last restore
package state
