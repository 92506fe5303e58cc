// Package ratelimit counts requests and decides which may pass, on one node or across a cluster.
//
// A sliding window is divided into 16 parts, and a request counts until all of its part is a window ago. So no window
// of any position has more than the limit, and a request counts at most a sixteenth of the window too long. A token
// bucket beside it enforces the burst. A calendar period has its own key, and one part that lasts until it ends.
//
// Nodes decide alone. Five times a second, each sends the others its counts for the keys that have changed, with a
// total that only grows. The receiver replaces its copy if the total is higher. So messages can be lost, repeated and
// reordered, and a node can relay the counts of a third. A node that has started or reconnected is sent everything.
//
// A window can exceed the limit by what other nodes have admitted and this one has not learned yet. Between connected
// nodes, that excess overdraws the bucket, so that later windows admit less.
//
// The usage totals for billing are separate from these counters, but are shared and saved with them.
//
// The files are:
//
//   - limiter.go, rule.go, counter.go and calendar.go: counting and deciding on one node
//   - pool.go: which counters are evicted when there are too many
//   - reserve.go and cost.go: reserving a budget for requests in progress, and costs
//   - reset.go: resetting a consumer's quota
//   - owners.go: which user owns an ID that a language model's provider has stored
//   - share.go, sender.go, snapshot.go, message.go, bundle.go and handover.go: sending counts to other nodes
//   - file.go, backup.go and drain.go: keeping counts across restarts, in backups, and during a shutdown
//   - totals*.go, usage.go, periods.go and unbilled.go: the usage totals and their reports
//   - upgrade.go, carry.go and formernames.go: compatibility with older releases
//
// The policy rate-limit, with its options, keys and headers, is in handlers/policy/ratelimit.
package ratelimit
