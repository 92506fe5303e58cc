// Package localaddr finds the address that accepted a connection. LocalAddr cannot tell, because behind the PROXY
// protocol it returns whatever the header says.
package localaddr

import (
	"net"
	"reflect"
)

// proxyProtocolConn is a connection of github.com/pires/go-proxyproto, which Caddy's listener for the PROXY protocol
// returns. This Go module does not import that package, so the compiler cannot check that the method matches.
type proxyProtocolConn interface {
	Raw() net.Conn
}

// Of returns the address of the TCP socket under the wrappers of conn, or else one with port 0. It never reads from
// the connection, so an accept loop may call it.
func Of(conn net.Conn) *net.TCPAddr {
	if socket := Socket(conn); socket != nil {
		if addr, ok := socket.LocalAddr().(*net.TCPAddr); ok {
			return addr
		}
	}
	return new(net.TCPAddr)
}

// Socket returns the TCP socket under the wrappers of conn, or nil.
func Socket(conn net.Conn) *net.TCPConn {
	for conn != nil {
		switch c := conn.(type) {
		case *net.TCPConn:
			return c
		case interface{ NetConn() net.Conn }: // TLS
			conn = c.NetConn()
		case proxyProtocolConn:
			conn = c.Raw()
		default:
			conn = embeddedConn(conn)
		}
	}
	return nil
}

// Port returns the port that accepted the connection of a handshake, or -1, which no domain lists.
func Port(conn net.Conn) int {
	if port := Of(conn).Port; port != 0 {
		return port
	}
	if addr, ok := conn.LocalAddr().(*net.UDPAddr); ok && addr.Port != 0 {
		return addr.Port // QUIC has only a stand-in for the connection
	}
	return -1
}

// embeddedConn returns the field Conn of a wrapper, or nil. Caddy's own wrappers have no accessor for it.
func embeddedConn(conn net.Conn) net.Conn {
	wrapper := reflect.Indirect(reflect.ValueOf(conn))
	if wrapper.Kind() != reflect.Struct {
		return nil
	}

	field, ok := wrapper.Type().FieldByName("Conn")
	if !ok {
		return nil
	}

	value, err := wrapper.FieldByIndexErr(field.Index)
	if err != nil || !value.CanInterface() {
		return nil
	}
	inner, _ := reflect.TypeAssert[net.Conn](value)
	return inner
}
