package httpmsg

import "io"

// BufferedBody is a body in memory that can be read once. It lets go of its bytes when they have all been read. A plain
// bytes.Reader would keep them for as long as any copy of the request refers to it, even after a later handler has
// replaced the body.
type BufferedBody struct {
	unread []byte
	closer io.Closer
}

// NewBufferedBody returns a body with the content data, which takes the place of old. Closing it closes old, which may
// be nil.
func NewBufferedBody(data []byte, old io.Closer) *BufferedBody {
	// Referring to a buffered body would keep its bytes in memory.
	if buffered, ok := old.(*BufferedBody); ok {
		old = buffered.closer
	}
	return &BufferedBody{unread: data, closer: old}
}

// Read implements [io.Reader].
func (b *BufferedBody) Read(p []byte) (int, error) {
	if len(b.unread) == 0 {
		return 0, io.EOF
	}

	n := copy(p, b.unread)
	b.unread = b.unread[n:]
	if len(b.unread) == 0 {
		b.unread = nil // an empty slice still points into the array
	}
	return n, nil
}

// Close implements [io.Closer].
func (b *BufferedBody) Close() error {
	if b.closer == nil {
		return nil
	}
	return b.closer.Close()
}
