package ports

import (
	"net"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"
)

// hold reserves a port.
func hold() (addr string, release func(), err error) {
	if !holdable() {
		return anyPort()
	}
	return bind()
}

// holdable tells whether this system lets others listen where a socket is bound that does not. It
// is tried on one port for all, as a process that is being started has a copy of every socket for a
// moment, also of one that listened only to try.
var holdable = sync.OnceValue(func() bool {
	addr, release, err := bind()
	if err != nil {
		return false
	}
	defer release()
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return false
	}
	return l.Close() == nil
})

// bind binds a socket to a port that the system chooses. With both options set, those who set
// either of them on the same address can listen on it.
func bind() (addr string, release func(), err error) {
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return "", nil, err
	}
	defer func() {
		if err != nil {
			_ = unix.Close(fd)
		}
	}()

	for _, option := range []int{unix.SO_REUSEADDR, unix.SO_REUSEPORT} {
		if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, option, 1); err != nil {
			return "", nil, err
		}
	}

	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		return "", nil, err
	}
	name, err := unix.Getsockname(fd)
	if err != nil {
		return "", nil, err
	}

	addr = net.JoinHostPort("127.0.0.1", strconv.Itoa(name.(*unix.SockaddrInet4).Port))
	return addr, func() { _ = unix.Close(fd) }, nil
}
