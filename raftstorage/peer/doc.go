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
// # Source files
//
//   - port.go, conn.go, dial.go: the [Port], its inbound and outbound connections, and their handshakes
//   - raft.go: the stream layer for raft
//   - server.go, client.go: RPCs over HTTP/2
//   - credentials.go, identity.go: this node's certificate, and verifying those of peers
//   - secret.go, authority.go, files.go: certificates from a shared secret, or from a custom PKI
//   - token.go: join tokens
//   - errors.go, rejectionlog.go: explaining and logging rejected connections
package peer
