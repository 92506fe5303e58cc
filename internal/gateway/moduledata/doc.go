// Package moduledata gives modules access to their stored data: the documents and collections of "dgate/state", and the
// secrets of "dgate/secret". It also gives policies the consumers of API keys, and decides which namespace may read
// what. A read takes one view of the local state and waits for no other node. A write goes through package change, like
// any other change.
//
// The package knows nothing about scripts: it implements the interfaces of the host modules. It validates nothing
// itself, and caches only consumers.
//
// # Where to find what
//
//   - Reading and writing documents: document.go. Collections, and which are private: collection.go
//   - Accepting or rejecting an API key, if it is unknown, expired or suspended: consumer.go
//   - Reading secrets: data.go. Noticing that one has changed: secretchanges.go. The VMs that have read it are discarded
//     by internal/js/host/secret
//   - What a canary or a rehearsal reads: reader.go. The writes of a rehearsal, which are only simulated: replay.go
//   - Whether a secret, collection or key is still in use: used.go
package moduledata
