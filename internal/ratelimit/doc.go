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
// Counting on one node:
//   - limiter.go: the keys of counters, and the entry points for deciding, counting and refunding
//   - counter.go: the sliding window and the burst of one key, whether a request passes, and how long it must wait
//   - rule.go: the highest limits and the longest window. cost.go: the units of budgets
//   - calendar.go: when days, weeks and months begin. periods.go: how long their counters are kept, and reading them
//   - pool.go: how many counters there may be, and which are evicted
//   - reserve.go: reserving a budget for requests in progress. reset.go: resetting a consumer's quota
//   - usage.go: a consumer's tokens by model and month
//   - owners.go: which user owns an ID that a language model's provider has stored, and for how long
//
// Sharing and saving:
//   - share.go: sending changed counts, receiving them, and relaying those of a lost node
//   - sender.go: the queue for one node, and when it is sent everything. snapshot.go: what it then gets
//   - message.go: the format of messages. bundle.go: packing several into one
//   - handover.go: sending the last counts when a node stops
//   - file.go: saving counts for a restart, and how often. journal.go: the changes in between, for a crash
//   - backup.go: counts in backups, and merging them on a restore
//
// Usage totals for billing:
//   - totals.go: adding to them, their limits and their expiry. unbilled.go: waiting for requests that are not billed
//     yet
//   - totalsreport.go: the periods of a report, its sums and its gaps. totalsseal.go: compacting old months
//   - totalsfile.go: their file. totalsmessage.go: their messages
//
// Counts that old releases have saved:
//   - olddata_positions.go: finding those that format 2 keys by the position of a step
//   - olddata_totals.go: copying those of formats 3 and 4 into the totals
//
// The policy rate-limit, with its options, keys and headers, is in handlers/policy/ratelimit.
package ratelimit
