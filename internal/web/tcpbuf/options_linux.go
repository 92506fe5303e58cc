package tcpbuf

import (
	"syscall"

	"golang.org/x/sys/unix"
)

func setUnsentLimit(socket syscall.Conn, size int) {
	setOption(socket, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, size)
}

// lockReceiveBuffer gives the buffer a fixed size. TCP_WINDOW_CLAMP would only slow its filling.
func lockReceiveBuffer(socket syscall.Conn, size int) {
	setOption(socket, unix.SOL_SOCKET, unix.SO_RCVBUF, size/2) // the kernel doubles it
}

// unlockBuffer lets the kernel enlarge the buffer again. It needs Linux 5.15.
func unlockBuffer(socket syscall.Conn) { setOption(socket, unix.SOL_SOCKET, unix.SO_BUF_LOCK, 0) }

// setOption sets an option, unless socket is nil. It ignores errors, because the socket then works without the option,
// or is closed.
func setOption(socket syscall.Conn, level, option, value int) {
	control(socket, func(fd int) { _ = unix.SetsockoptInt(fd, level, option, value) })
}

// control calls f with the descriptor of a socket, unless that is nil or closed.
func control(socket syscall.Conn, f func(fd int)) {
	if socket == nil {
		return
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { f(int(fd)) })
}
