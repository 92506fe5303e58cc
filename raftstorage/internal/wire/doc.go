// Package wire is raft's transport between nodes. It dials the address that a server last reported, checks the cluster
// and target server IDs, and sizes requests for slow links.
//
// # Source files
//
//   - transport.go: the [Transport] and the addresses that it dials; start here
//   - stream.go: rejecting connections that are meant for another cluster or server
//   - sizelimit.go, pipeline.go: smaller requests on slow links
//   - heartbeat.go: resuming replication as soon as a server is back
package wire
