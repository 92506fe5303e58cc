//go:build !linux

package tcpbuf

import (
	"syscall"
	"time"
)

// Stall returns 0, because only Linux tells how long a backlog has not moved.
func Stall(syscall.RawConn) time.Duration { return 0 }

// DropBacklog does nothing, for the same reason.
func DropBacklog(syscall.Conn) {}

func setUnsentLimit(syscall.Conn, int) {}

func lockReceiveBuffer(syscall.Conn, int) {}

func unlockBuffer(syscall.Conn) {}
