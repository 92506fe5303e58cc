package handlers

import (
	"context"
	"crypto/tls"
	"sync"
	"unsafe"
)

// handshakeAddresses has the remote addresses of the handshakes in progress, for tls.Config.VerifyConnection. That
// callback does not get the connection, and Caddy cannot give each connection its own.
//
// A handshake is identified by where its server name is in memory, because crypto/tls passes the same string to both
// callbacks. If that changed, refusals would only lack their address.
type handshakeAddresses struct {
	byName sync.Map // a string for each *byte
}

// add remembers an address until the handshake ends. It needs the hello of tls.Config.GetCertificate, because an
// earlier one is replaced after a HelloRetryRequest.
func (a *handshakeAddresses) add(hello *tls.ClientHelloInfo) {
	if hello.ServerName == "" || hello.Conn == nil {
		return
	}

	key := unsafe.StringData(hello.ServerName)
	a.byName.Store(key, hello.Conn.RemoteAddr().String())
	context.AfterFunc(hello.Context(), func() { a.byName.Delete(key) })
}

// find returns the remote address of a handshake, or "".
func (a *handshakeAddresses) find(state tls.ConnectionState) string {
	stored, _ := a.byName.Load(unsafe.StringData(state.ServerName))
	address, _ := stored.(string)
	return address
}
