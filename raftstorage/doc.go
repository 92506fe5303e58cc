// Package raftstorage is the replicated store: it orders the commands of package state with Raft and persists them.
//
// A [Node] is a member of a raft group. Standalone, it is a group of one that bootstraps itself, needs no
// configuration, opens no port, and accepts its first write within 100 ms. A write goes to the raft log first (raft.db,
// synced) and is then applied to the state (state.db, not synced, because it can be rebuilt).
//
// With a [Cluster] a node has one port (package peer), through which it joins other nodes or they join it. Every node
// accepts writes and forwards them to the leader, and serves reads from its own state, even without a leader. Raft and
// its transport can be started, restarted and stopped while the store stays open; see [Node.Configure].
//
// The package does not interpret commands (package state does), does not validate or compile resources, and knows
// nothing of the admin API or Caddy: pooling nodes across config reloads is up to the caller.
//
// Two terms recur. A pulse is the status report that each member sends to the leader every few seconds. A spare is a
// non-voter that may be promoted, unlike an edge.
//
// DESIGN.md in this directory explains the design.
//
// # Source files
//
// A file's name begins with its subject:
//
//   - node: the [Node], its configuration, status and readiness
//   - store: an open node's resources and background work
//   - propose: writes, with their IDs and timestamps
//   - barrier: waiting for committed writes before a read
//   - fsm: applying the log to the state
//   - data: the data directory
//   - raftnode: the running Raft instance
//   - leadership: who leads, and how far a follower lags
//   - membership: what every member does to find, join and leave a cluster
//   - autopilot: what the leader does to admit, promote and remove members
//   - rpc: calls and messages between members
//   - diverge: detecting and repairing a log that conflicts with the leader's
//   - recover: recovery from the loss of quorum
//   - backup: backup and restore
//   - locks: cluster-wide locks
//   - logger: log output
package raftstorage
