// Package disk manages a node's files other than its state: the raft log, snapshots and the data directory lock.
//
// # Source files
//
//   - retrying.go: surviving a full or failing disk, on which raft would panic; start with [RetryingStore]
//   - log.go: opening raft.db, and the errors for a data directory that is in use or damaged
//   - compact.go, logcache.go: shrinking raft.db, and caching its newest entries
//   - commit.go: remembering how much of the log is committed
//   - snapshots.go: the snapshot files
//
// What a node does about damaged files is in raftstorage/data_damaged.go.
package disk
