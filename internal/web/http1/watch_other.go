//go:build !unix

package http1

import "net"

// canWatch is false here, so connections are not pooled.
const canWatch = false

type watch struct{}

func (*watch) init(net.Conn) {}

func (*watch) quiet() bool { return false }
