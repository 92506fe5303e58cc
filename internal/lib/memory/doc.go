// Package memory keeps a node within the memory of its container or machine.
//
// There is one [Signal]: the live heap, the stacks and the sockets' buffers, compared with a limit. While memory is
// [Short], the signal has caches and VMs freed, and large bodies and further VMs wait. Only if that is not enough are
// scripts stopped, stalled clients ended, and the new requests of a crowd refused.
//
// The live heap is as old as the last collection, and new work can fill the rest of the memory before the next. So
// work may wait for a collection even if memory is not short; see [Reading.HasRoom].
//
// The files are:
//
//   - reading.go: the thresholds
//   - size.go: how much memory the process has; follow.go: deriving the limit from that
//   - sockets.go: what the kernel holds
//   - signal.go: the limit, and the goroutine that collects garbage for those who wait
//   - shed.go: freeing caches and VMs
//   - report.go: telling the operator
//   - claim.go and admission.go: which large bodies may grow; body.go: reading them
//   - window.go: how much a slow client may hold
//   - watcher.go: the goroutine that checks what clients hold, and the pace of new connections
//   - crowd.go and ceiling.go: which requests of a crowd are admitted; stalled.go: ending stalled clients
//   - company.go: whether a request has the node to itself
package memory
