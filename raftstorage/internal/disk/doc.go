// Package disk manages a node's files other than its state: the raft log, snapshots and the data directory lock. Raft
// panics on storage errors; start with [RetryingStore], which prevents that.
package disk
