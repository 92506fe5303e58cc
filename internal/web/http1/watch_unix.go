//go:build unix

package http1

import (
	"net"
	"syscall"
)

// canWatch tells that connections can be kept: whether an upstream has closed them shows without waiting.
const canWatch = true

// watch looks at a connection that nobody reads.
type watch struct {
	raw        syscall.RawConn // nil if the connection has none: then it is not kept
	tryRead    func(fd uintptr) bool
	buf        [1]byte
	wouldBlock bool
}

func (w *watch) init(nc net.Conn) {
	sc, ok := nc.(syscall.Conn)
	if !ok {
		return
	}
	raw, err := sc.SyscallConn()
	if err != nil {
		return
	}
	w.raw = raw
	w.tryRead = func(fd uintptr) bool {
		_, err := syscall.Read(int(fd), w.buf[:]) // it does not wait: the runtime has made it so
		w.wouldBlock = err == syscall.EAGAIN      //nolint:errorlint // a number
		return true
	}
}

// quiet tells whether the connection is open and nothing has come.
func (w *watch) quiet() bool {
	return w.raw != nil && w.raw.Read(w.tryRead) == nil && w.wouldBlock
}
