//go:build unix

package upstream

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
)

// pass copies until from ends. For a TCP connection, it holds a buffer only while there is data to read.
func pass(to io.Writer, from io.Reader) error {
	conn, ok := from.(*net.TCPConn)
	if !ok {
		return passAny(to, from)
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return err
	}
	var r ready
	read := r.read
	for {
		if err := raw.Read(read); err != nil {
			return err
		}
		if r.n > 0 {
			_, err = to.Write(r.buf[:r.n])
		}
		buffers.Put(r.buf)
		if err = errors.Join(r.err, err); err != nil || r.n == 0 {
			return err
		}
	}
}

// ready is the result of a non-blocking read.
type ready struct {
	buf *[32 << 10]byte
	n   int
	err error
}

// read is for [syscall.RawConn], which calls it again when there is something to read.
func (r *ready) read(fd uintptr) bool {
	r.buf = buffers.Get().(*[32 << 10]byte)
	for {
		r.n, r.err = syscall.Read(int(fd), r.buf[:])
		switch {
		case errors.Is(r.err, syscall.EINTR):
			continue
		case errors.Is(r.err, syscall.EAGAIN):
			buffers.Put(r.buf)
			return false
		}
		r.n, r.err = max(r.n, 0), os.NewSyscallError("read", r.err)
		return true
	}
}
