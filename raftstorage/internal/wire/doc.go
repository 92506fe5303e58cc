// Package wire is raft's transport between nodes. It dials the address that a server last reported, checks the cluster
// and target server IDs, and sizes requests for slow links. Start with transport.go.
package wire
