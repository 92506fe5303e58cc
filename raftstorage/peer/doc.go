// Package peer implements the port on which the nodes of a cluster communicate. Connections use mutual TLS 1.3, and
// ALPN selects one of two protocols:
//
//   - dgate-raft/1, a stream for raft's own transport ([Port.Raft])
//   - dgate-rpc/1, HTTP/2 for everything else (a handler in [Options], and [Port.Client])
//
// A shared secret controls access. Every node derives the same certificate authority from the secret and the cluster
// name, and issues its own certificate, so there are no files to distribute. A custom PKI ([Files]) is the alternative.
// [Credentials] can change at run time: new handshakes see the change, and connections to peers that are still trusted
// stay open. That is how the secret is rotated; see [Credentials.UseSecrets].
//
// Any node that knows the secret has full control of the cluster and can claim any ID. Identities distinguish nodes,
// but do not protect one member from another.
//
// The package does not interpret raft messages or RPCs, does not track membership, and stores nothing.
//
// This package is not a public API: only DGate itself should import it, and any release may change it.
//
// # Source files
//
//   - port.go: the [Port]: accepting connections, limiting their number, and dropping those no longer trusted
//   - dial.go: outbound connections and their handshake
//   - conn.go: timing out a raft connection that stalls
//   - raft.go: the stream layer for raft
//   - server.go: serving RPCs, with the limits and timeouts of HTTP/2; client.go: sending them over pooled connections
//   - credentials.go: this node's certificate, and which secrets are trusted during a rotation
//   - identity.go: verifying the certificate of a peer, and reading its cluster and ID
//   - secret.go: which secrets and passphrases are accepted, and deriving keys from them
//   - authority.go: the CA that is derived from the secret, and the lifetime of its certificates
//   - files.go: a custom PKI, and reloading its files when they change
//   - token.go: join tokens, and valid cluster names
//   - errors.go: explaining a rejected connection; rejectionlog.go: rate-limiting the log messages about those
package peer
