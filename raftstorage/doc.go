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
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
// The node, its options and its state:
//
//   - node.go: opening and closing a [Node]
//   - node_config.go: the storage options, raft's timeouts, the limits on writes, and which addresses may be advertised
//   - node_config_cluster.go: the cluster options, with their defaults and valid combinations
//   - node_configure.go: changing the cluster options while the node runs
//   - node_id.go: generating the server ID
//   - node_ready.go: what a node waits for at startup
//   - node_caughtup.go: whether a new or rebuilt node has received its cluster's data
//   - node_rejoined.go: whether a rolling restart may go on
//   - node_status.go: the node's status
//   - node_empty.go: whether a user has stored anything yet
//   - node_members.go: the entry points for operations on members, whose rules are in the files listed below
//
// Writes and reads:
//
//   - propose.go: writing, forwarding to the leader, and retrying until the timeout
//   - propose_inflight.go: command IDs, and rejecting writes when too many are in flight
//   - propose_clock.go: tolerating a wrong clock, in expiry times and for scheduled jobs
//   - barrier.go: waiting for committed writes before a read
//   - leadership.go: tracking who leads; leadership_lag.go: whether a follower is behind
//   - fsm.go: applying the log to the state; fsm_skipped.go: applying entries that raft has skipped
//   - store_expiry.go: when the leader deletes expired resources
//   - backup.go: writing a backup; backup_restore.go: uploading one to restore it, and its size limit
//   - locks.go: the entry points for locks and run-once jobs, whose rules are in package internal/lock
//
// Joining and leaving, on every member:
//
//   - membership.go: the timings of all membership and autopilot files, such as the join backoff, the pulse interval,
//     and the delays before a voter is replaced or a dead node is removed
//   - membership_discovery.go: parsing and resolving the join list (dns://, srv://), and the default port
//   - membership_join.go: joining through the join list, with retries; membership_join_now.go: joining on command
//   - membership_join_with_data.go: refusing to join because this node already has data
//   - membership_form.go: only an adapter. The rules for forming a cluster with expect are in package internal/form.
//   - membership_remove.go: leaving, asking for a member's removal, and becoming read-only once removed
//   - membership_pulse.go: sending and answering pulses, which reveal a new address, a removal or a divergence
//   - membership_info.go: what a pulse contains, and whether a store is unused and may be discarded
//   - membership_contacts.go: when each member last responded, and at which address
//   - membership_list.go: the member list; membership_unreachable.go: explaining why a running member is unreachable
//   - membership_duplicate_id.go: rejecting a second process with the ID of a running server
//   - membership_stale_copy.go: detecting a restart on an old copy of the data directory
//   - membership_stray.go: detecting a member that has lost its data and started a cluster of its own
//   - membership_othercluster.go: noticing that members have moved to a recovered cluster, and moving an edge there
//   - membership_level.go: refusing new features until all nodes are upgraded
//   - membership_outdated.go: refusing to run beside a release that is older than the previous one
//
// What the leader decides:
//
//   - autopilot.go: the loop that promotes and demotes servers and raises the feature level
//   - autopilot_rules.go: the default number of voters, when one is replaced, and which spare may be promoted
//   - autopilot_admit.go: admitting or refusing a joining node
//   - autopilot_records.go: recording a member's new address
//   - autopilot_remove.go: refusing a removal that would lose the quorum, and transferring leadership on command
//   - autopilot_dead.go: removing dead non-voters
//   - autopilot_blocked_leader.go: transferring leadership when the leader's port is blocked
//
// The data directory and failures:
//
//   - data.go: the open files; data_open.go: opening and verifying them
//   - data_bootstrap.go: the first log entry of a new cluster, and the cluster-id file
//   - data_replay.go: replaying the log at startup, so that a node never serves an older state than before
//   - data_damaged.go: setting damaged files aside, and how often that is allowed
//   - data_drop.go: deleting the data in order to join another cluster
//   - store.go: starting and stopping an open node's parts; store_host.go: what those parts need from the store
//   - store_snapshot.go: when snapshots are taken, and how much of the log is kept
//   - store_failure.go: reporting a full disk or a removed data directory. Package internal/disk retries the writes.
//   - recover.go: recovery from the loss of quorum, and when it is refused; data_recover.go: its changes to the log
//   - diverge.go: detecting a log that conflicts with the leader's; diverge_terms.go: comparing entries not yet applied
//   - diverge_repair.go: replacing such a node's data with the leader's
//
// Raft and the network:
//
//   - raftnode.go: starting raft; raftnode_shutdown.go: stopping it; raftnode_submit.go: passing a command to it
//   - raftnode_leader.go: what a new leader does, and choosing a successor when it steps down
//   - raftnode_commit_notify.go: telling a follower at once that its write is committed
//   - raftnode_departed.go: dropping the connections to former members
//   - rpc.go: calls between members; rpc_errors.go: their errors
//   - rpc_listen.go: opening the cluster port, and choosing the default advertised address
//   - rpc_messages.go: messages that bypass the log
//   - logger.go: filtering and rate-limiting raft's log output; logger_events.go: logging leader changes and outages
//
// Cluster secrets and join tokens are in package peer, and the storage of certificates is in package certstore.
// Scheduled backups are in internal/store/backup at the root of the repository.
package raftstorage
