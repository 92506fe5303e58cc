package upstream

import (
	"errors"
	"io"
)

// copyWithSmallBuffer copies from a reader that cannot be polled, such as a TLS connection. It waits with a small
// buffer, and borrows a large one while there is more to read.
func copyWithSmallBuffer(to io.Writer, from io.Reader) error {
	small := make([]byte, 1<<10)
	lastReadWasFull := false
	for {
		var err error
		if lastReadWasFull {
			large := tunnelBuffers.get()
			lastReadWasFull, err = copyOneRead(to, from, *large)
			tunnelBuffers.put(large)
		} else {
			lastReadWasFull, err = copyOneRead(to, from, small)
		}

		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// copyOneRead copies the result of one read, and reports whether that filled the buffer.
func copyOneRead(to io.Writer, from io.Reader, buf []byte) (full bool, _ error) {
	n, err := from.Read(buf)
	if n > 0 {
		if _, err := to.Write(buf[:n]); err != nil {
			return false, err
		}
	}
	return n == len(buf), err
}
