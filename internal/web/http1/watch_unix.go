//go:build unix

package http1

import (
	"net"
	"syscall"
)

// canWatch says that connections can be pooled, because a non-blocking read shows whether an upstream has closed one.
const canWatch = true

// watch checks an idle connection, from which no goroutine is reading.
type watch struct {
	raw        syscall.RawConn // nil if the connection has none; it is then never reused
	tryRead    func(fd uintptr) bool
	buf        [1]byte
	wouldBlock bool // the result of the last tryRead
}

// init prepares to watch nc. It creates tryRead once, so that quiet does not allocate.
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
		_, err := syscall.Read(int(fd), w.buf[:]) // the runtime has made the socket non-blocking
		w.wouldBlock = err == syscall.EAGAIN      //nolint:errorlint // a number
		return true
	}
}

// quiet reports whether the connection is open and has no unread data.
func (w *watch) quiet() bool {
	return w.raw != nil && w.raw.Read(w.tryRead) == nil && w.wouldBlock
}
