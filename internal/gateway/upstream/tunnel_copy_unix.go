//go:build unix

package upstream

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// copyUntilEOF copies until from ends. For a TCP connection, it holds a buffer only while there is data to read.
func copyUntilEOF(to io.Writer, from io.Reader) error {
	conn, ok := from.(*net.TCPConn)
	if !ok {
		return copyWithSmallBuffer(to, from)
	}

	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}

	var r rawReader
	read := r.read // bound once, outside the loop
	for {
		if err := raw.Read(read); err != nil {
			return err
		}

		if r.n > 0 {
			_, err = to.Write((*r.buf)[:r.n])
		}
		tunnelBuffers.put(r.buf)

		err = errors.Join(r.err, err)
		if err != nil || r.n == 0 { // a read of 0 bytes is EOF
			return err
		}
	}
}

// rawReader makes non-blocking reads from a file descriptor, and holds the result of the last.
type rawReader struct {
	buf *[]byte
	n   int
	err error
}

// read is the callback for [syscall.RawConn.Read]. If there is no data yet, it gives the buffer back and returns false,
// and is called again when there is. After it returns true, the caller must put r.buf back.
func (r *rawReader) read(fd uintptr) bool {
	r.buf = tunnelBuffers.get()
	for {
		r.n, r.err = syscall.Read(int(fd), *r.buf)
		switch {
		case errors.Is(r.err, syscall.EINTR):
			continue
		case errors.Is(r.err, syscall.EAGAIN):
			tunnelBuffers.put(r.buf)
			return false
		}

		r.n = max(r.n, 0)
		r.err = os.NewSyscallError("read", r.err)
		return true
	}
}
