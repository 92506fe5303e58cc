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
// Some terms recur. A pulse is the status report that each member sends to the leader every few seconds. A spare is a
// non-voter that may be promoted, unlike an edge. The feature level is the version of the log's format, which rises
// once all members are upgraded. The pledge is a file that records which cluster a node has promised to join.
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
//
// # Where to find a behavior
//
//   - Joining a cluster: membership_join.go on the new node, and autopilot_admit.go on the leader
//   - Refusing to join because this node already has data: membership_join_with_data.go
//   - Forming a new cluster with the option expect: membership_form.go, and package internal/form
//   - Leaving, and removing a member: membership_remove.go; the leader's quorum check is in autopilot_remove.go
//   - Promoting voters, and replacing one that is down: autopilot.go and autopilot_rules.go
//   - Removing dead nodes: autopilot_dead.go
//   - Transferring leadership when the leader's port is blocked: autopilot_blocked_leader.go
//   - Noticing a new address, a removal or a divergence: membership_pulse.go
//   - Rejecting a copy of a data directory: membership_duplicate_id.go and membership_stale_copy.go
//   - Refusing new features until all nodes are upgraded: membership_level.go
//   - Deciding whether a rolling restart may go on: node_rejoined.go
//   - Setting damaged files aside: data_damaged.go; surviving a full disk: store_failure.go and package internal/disk
//   - Tolerating a wrong clock: propose_clock.go
//
// Cluster secrets and join tokens are in package peer, and the storage of certificates is in package certstore.
// Scheduled backups are in internal/store/backup at the root of the repository.
package raftstorage
