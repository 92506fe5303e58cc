// Package memory keeps a node within the memory of its container or machine.
//
// There is one [Signal]: the live heap and the stacks, compared with a limit. While memory is [Short], the signal has
// caches and VMs freed, and large bodies and further VMs wait. Only if that is not enough are scripts stopped. A
// request that needs neither a VM nor a large body is never affected.
//
// The live heap is as old as the last collection, and new work can fill the rest of the memory before the next. So
// work may wait for a collection even if memory is not short; see [Reading.HasRoom].
//
// The files are:
//
//   - reading.go: the thresholds
//   - size.go: how much memory the process has; follow.go: deriving the limit from that
//   - signal.go: the limit, and the goroutine that collects garbage for those who wait
//   - shed.go: freeing caches and VMs
//   - report.go: telling the operator
//   - claim.go and admission.go: which large bodies may grow; body.go: reading them
//   - window.go: how much a slow client may hold
//   - company.go: whether a request has the node to itself
package memory
