package upstream

// SocketFilter is implemented by the app's filter for outgoing connections, and lets services use some Unix sockets.
// Other filters allow none.
type SocketFilter interface {
	// CheckSocketPath checks a path before it is dialed.
	CheckSocketPath(path string) error
	// CheckSocketPeer checks the name under which the peer of a connection listens, so that replacing the path with a
	// link cannot bypass the filter.
	CheckSocketPeer(name string) error
}
