// Package lock implements cluster-wide locks and run-once jobs as records in the replicated state. A lock belongs to
// the session of the node that holds it and ends with that session.
//
// Start with lock.go, then session.go (how a node renews its session) and expiry.go (how the leader expires sessions).
// The store provides the [Group] interface.
package lock
