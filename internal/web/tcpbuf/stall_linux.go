package tcpbuf

import (
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// minBacklog is the least that must wait in a socket for it to count as stalled. Less is not worth a connection.
const minBacklog = 16 << 10

// Stall returns for how long a backlog in a socket has not moved, in either direction. It returns 0 without one.
func Stall(socket syscall.RawConn) (stall time.Duration) {
	_ = socket.Control(func(fd uintptr) { stall = stallOf(int(fd)) }) // a closed socket has no backlog
	return stall
}

// DropBacklog makes the closing of a socket discard what its peer has stopped accepting. The kernel would otherwise
// keep that for minutes. socket may be nil.
func DropBacklog(socket syscall.Conn) {
	control(socket, func(fd int) {
		if unsent, err := unix.IoctlGetInt(fd, unix.SIOCOUTQNSD); err == nil && unsent >= minBacklog {
			_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
		}
	})
}

func stallOf(fd int) time.Duration {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}

	var milliseconds uint32
	if unsent, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil && unsent >= minBacklog {
		milliseconds = info.Last_data_sent
	}
	if unread, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err == nil && unread >= minBacklog {
		milliseconds = max(milliseconds, info.Last_data_recv)
	}
	return time.Duration(milliseconds) * time.Millisecond
}
