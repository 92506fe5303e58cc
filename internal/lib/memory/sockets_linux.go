package memory

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	// socketOverhead is about what the kernel allocates for a TCP socket with empty buffers.
	socketOverhead = 4 << 10
	// maxDescriptorGap is how many unused file descriptors in a row may end the search for sockets.
	maxDescriptorGap = 1024
)

// socketCounter adds up the memory of the process's sockets. It asks each file descriptor, because only cgroup v2 has a
// total, and because that includes the sockets of Caddy and its plugins.
type socketCounter struct {
	end int // the highest descriptor that has ever been open, plus one
}

func newSocketMeasure() func() (uint64, int) { return new(socketCounter).measure }

// measure takes about a microsecond for each descriptor. Linux hands out the lowest one that is free, so it can
// stop soon after the highest that it knows.
func (c *socketCounter) measure() (total uint64, descriptors int) {
	for fd := 0; fd < c.end+maxDescriptorGap; fd++ {
		bytes, errno := socketBytes(fd)
		if errno != unix.EBADF {
			c.end = max(c.end, fd+1)
		}
		total += bytes
	}
	return total, c.end
}

// socketBytes returns the memory of a socket, or 0 and an error for any other descriptor.
func socketBytes(fd int) (uint64, unix.Errno) {
	var info [unix.SK_MEMINFO_VARS]uint32
	size := uint32(unsafe.Sizeof(info))

	// Package unix has no function for this option.
	_, _, errno := unix.RawSyscall6(
		unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_MEMINFO,
		uintptr(unsafe.Pointer(&info)), uintptr(unsafe.Pointer(&size)), 0, //nolint:gosec // the kernel fills them
	)
	if errno != 0 {
		return 0, errno
	}

	received := uint64(info[unix.SK_MEMINFO_RMEM_ALLOC])
	unacknowledged := uint64(info[unix.SK_MEMINFO_WMEM_QUEUED])
	return socketOverhead + received + unacknowledged, 0
}
