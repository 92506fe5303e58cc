package certstore

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"runtime"
	"strconv"
)

// SocketName is the name of a Unix socket in the data directory. The process that has opened the store listens on it to
// serve other processes of the same user.
const SocketName = "dgate.sock"

// maxSocketPath is the portable limit on the length of a socket path.
const maxSocketPath = 100

// withSocketPath calls fn with the path of the socket in dir. If the path is too long for a socket, fn gets a shorter
// alias under /proc/self/fd.
func withSocketPath(dir string, fn func(path string) error) error {
	path := filepath.Join(dir, SocketName)
	if len(path) <= maxSocketPath {
		return fn(path)
	}
	if runtime.GOOS != "linux" {
		return fmt.Errorf("the path %s is too long for a socket: it must have at most %d bytes", path, maxSocketPath)
	}
	opened, err := os.Open(dir) //nolint:gosec // the data directory is operator-configured
	if err != nil {
		return err
	}
	short := filepath.Join("/proc/self/fd", strconv.Itoa(int(opened.Fd())), SocketName)
	return errors.Join(fn(short), opened.Close())
}

// listen creates the socket in dir, replacing any existing socket file. No other process can be listening on that file,
// because the caller has the store open exclusively.
func listen(dir string) (l net.Listener, err error) {
	err = withSocketPath(dir, func(path string) error {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		if l, err = net.Listen("unix", path); err != nil { //nolint:noctx // does not block
			return err
		}
		l.(*net.UnixListener).SetUnlinkOnClose(false) // path may be under /proc/self/fd and later name another file
		if err := os.Chmod(path, 0o600); err != nil {
			return errors.Join(err, l.Close())
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("socket for other processes: %w", err)
	}
	return l, nil
}

func dial(dir string) (c net.Conn, err error) {
	err = withSocketPath(dir, func(path string) error {
		c, err = net.Dial("unix", path) //nolint:noctx // does not block
		return err
	})
	return c, err
}
