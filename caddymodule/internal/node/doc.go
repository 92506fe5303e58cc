// Package node holds the DGate state that outlives Caddy configurations: the store, the gateway and the certificates
// of domains. A configuration's apps and modules look the node up by its data directory (see [Acquire]) and apply
// their settings to it (see [Config]).
//
// # Source files
//
// Life cycle and settings:
//
//   - node.go: creating a node and connecting its parts
//   - pool.go: finding the node for a data_dir, and which values of that option are rejected
//   - lifecycle.go: opening, starting and closing, with their timeouts
//   - exit.go: giving up leadership, or leaving the cluster, when Caddy exits
//   - config.go: switching settings at a reload, and reporting which options have changed
//   - memory.go: the limit of the memory signal
//   - env.go: the environment variables that scripts see
//   - forbidden.go: blocking the addresses of admin endpoints for scripts and services
//   - ownhosts.go: whether a host or port is the gateway's own, and whether a proxy is trusted
//   - keys.go: unlocking secrets with the encryption keys; rewrap.go: delaying a rotation until all nodes have the key
//   - storage.go: the certificate storage, and access to it from `caddy storage`
//   - storageimport.go: what `caddy storage import` takes from an archive
//
// Health:
//
//   - serving.go: whether the node has its cluster's resources and has compiled them
//   - firstload.go: holding requests back while an empty node loads its resource files
//   - selfcheck.go: comparing this node's faults with its peers', and whether its data is outdated
//   - health.go: asking all nodes for the health of a service's upstreams
//   - expiry.go: reporting the expiry of the cluster certificate and of services' client certificates
//   - clientcerts.go: reporting the CAs, revocation lists and refused handshakes of domains with clientCA
//
// Rehearsals and canaries, whose verdicts come from internal/rollout/candidate:
//
//   - candidate.go: exchanging request counts between nodes, and summing them for a report
//   - canary.go: advancing or aborting a canary
//   - coverage.go: what a rehearsal has to cover
//   - replay.go: keeping the scripts of a rehearsal from storing changes and sending requests
//
// Background work and reports:
//
//   - schedules.go: running scheduled modules on one node, and storing the results
//   - backups.go: whether the store is ready for a scheduled backup. The schedule is in internal/store/backup.
//   - limits.go: saving rate limit counters, and exchanging them with other nodes
//   - totals.go: gathering the usage totals of all nodes
//   - purges.go: replicating cache purges; messenger.go: the transport for messages to other nodes
//   - stats.go: saving and handing over request statistics, and finding nearly exhausted quotas
//   - events.go: the Caddy event for each changed resource
//   - metrics.go: the Prometheus metrics of the node and the cluster; storemetrics.go: those of the store and its
//     writes
//   - memoryreport.go: the log entries and events about shortages of memory; memorymetrics.go: their metrics
//   - undo.go: what an undo would drop from the storage of modules
package node
