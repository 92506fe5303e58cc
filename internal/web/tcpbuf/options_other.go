//go:build !linux

package tcpbuf

import "syscall"

func setUnsentLimit(syscall.Conn, int) {}

func lockReceiveBuffer(syscall.Conn, int) {}

func unlockBuffer(syscall.Conn) {}
