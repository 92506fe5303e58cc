package http1

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
)

// tlsConfig returns the configuration for https URLs, or nil if net/http must handle them: because the settings have
// their own TLS dialer, or because net/http has yet to add the protocols that it offers to their configuration.
func tlsConfig(settings *http.Transport) *tls.Config {
	ownDialer := settings.DialTLSContext != nil || settings.DialTLS != nil //nolint:staticcheck // others may set it
	addsProtocols := settings.Protocols != nil || settings.ForceAttemptHTTP2
	if ownDialer || addsProtocols {
		return nil
	}
	if settings.TLSClientConfig == nil {
		return new(tls.Config)
	}
	return settings.TLSClientConfig.Clone()
}

// errHTTP2 is the error for a connection on which the upstream has negotiated HTTP/2.
var errHTTP2 = errors.New("the upstream has chosen HTTP/2")

// handshake performs the TLS handshake on a connection to addr, as net/http does.
func (t *Transport) handshake(
	ctx context.Context, nc net.Conn, addr string, trace *httptrace.ClientTrace,
) (*tls.Conn, error) {
	config := t.tls
	if config.ServerName == "" {
		host, _, err := net.SplitHostPort(addr)
		if err != nil {
			return nil, err
		}
		config = config.Clone()
		config.ServerName = host
	}

	handshakeCtx := ctx
	if limit := t.settings.TLSHandshakeTimeout; limit > 0 {
		var cancel context.CancelFunc
		handshakeCtx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}

	if trace != nil && trace.TLSHandshakeStart != nil {
		trace.TLSHandshakeStart()
	}
	c := tls.Client(&pausableConn{Conn: nc}, config)
	err := c.HandshakeContext(handshakeCtx)
	switch {
	case err == nil:
	case ctx.Err() != nil:
		err = context.Cause(ctx)
	case handshakeCtx.Err() != nil:
		err = handshakeTimeoutError{}
	}

	if trace != nil && trace.TLSHandshakeDone != nil {
		trace.TLSHandshakeDone(c.ConnectionState(), err)
	}
	return c, err
}

// handshakeTimeoutError is the error for a handshake that takes too long.
type handshakeTimeoutError struct{ timeoutError }

func (handshakeTimeoutError) Error() string { return "net/http: TLS handshake timeout" }

// pausableConn is the connection below TLS. While it is paused, reads fail at once instead of touching the network.
type pausableConn struct {
	net.Conn
	paused bool
}

// Read implements [net.Conn].
func (c *pausableConn) Read(p []byte) (int, error) {
	if c.paused {
		return 0, pausedError{}
	}
	return c.Conn.Read(p)
}

// pausedError is the error of a read from a paused connection. It is temporary, so that TLS stays usable after it.
type pausedError struct{ timeoutError }

// isTLSDrained reports whether the TLS layer has no buffered data. Anything that an upstream sends after a response
// must not be mistaken for the next response. Data that has not been read from the network yet is found by [watch].
func isTLSDrained(c *tls.Conn) bool {
	raw := c.NetConn().(*pausableConn) //nolint:errcheck // see handshake
	raw.paused = true
	defer func() { raw.paused = false }()

	var one [1]byte
	n, err := c.Read(one[:])
	_, wouldBlock := errors.AsType[pausedError](err)
	return n == 0 && wouldBlock
}
