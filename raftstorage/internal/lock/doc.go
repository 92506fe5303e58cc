// Package lock implements cluster-wide locks and run-once jobs as records in the replicated state. A lock belongs to
// the session of the node that holds it and ends with that session.
//
// The store provides the [Group] interface.
//
// # Source files
//
//   - lock.go, queue.go: taking and releasing a lock, and the order of callers on one node
//   - session.go, end.go: how a node opens, renews and ends its session
//   - expiry.go: freeing the locks of a node that has died
//   - reclaim.go: freeing this node's locks after it has restarted
//   - unsettled.go: freeing locks that a failed call has left behind
//   - job.go: letting only one node run a scheduled job
package lock
