// Package certstore keeps certificates, their keys and certmagic's other data in the replicated store, where all nodes
// share them.
//
// Reads are local, so known certificates are served even without a leader. Two kinds of read wait for a barrier:
// challenge tokens, which the CA requests right after another node has stored them, and misses shortly after this node
// has written. A write returns once it is applied locally.
//
// Everything except certificates, their metadata and OCSP responses is encrypted by the keyring.
//
// The package does not open the store and does not depend on Caddy.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
//   - storage.go: storing, loading and deleting values; tree.go: listing them like directories
//   - lock.go: the locks that let only one node order a certificate
//   - path.go, value.go: keys, and which values are encrypted
//   - freshness.go: catching up with the leader before a read, so that any node can answer an ACME challenge
//   - pki.go: making sure that only one node creates a CA
//   - intermediate.go: storing a CA's intermediate certificate and its key in one transaction
//   - serve.go, client.go, socket.go: access from other processes, over a Unix socket
package certstore
