//go:build !unix

package http1

import "net"

// canWatch tells that connections cannot be kept here.
const canWatch = false

type watch struct{}

func (*watch) init(net.Conn) {}

func (*watch) quiet() bool { return false }
