// Package moduledata gives modules access to their stored data: the documents and collections of "dgate/state", and the
// secrets of "dgate/secret". It also gives policies the consumers of API keys, and decides which namespace may read
// what. A read takes one view of the local state and waits for no other node. A write goes through package change, like
// any other change.
//
// The package knows nothing about scripts: it implements the interfaces of the host modules. It validates nothing
// itself, and caches only consumers.
package moduledata
