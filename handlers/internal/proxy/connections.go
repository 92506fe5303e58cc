package proxy

import (
	"cmp"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/handlers/internal/egress"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

const (
	// dnsRefresh is how long connections to a hostname take new requests. After that, the name is resolved again.
	dnsRefresh = 30 * time.Second
	// maxIdleConns is the number of idle connections kept per upstream. With Caddy's default of 32, every larger burst
	// dials again.
	maxIdleConns = 1024
	// connectTimeout applies to services that set none.
	connectTimeout = 3 * time.Second
	// pingAfter is how long an HTTP/2 connection may be silent before it is pinged, and how long the reply may take.
	pingAfter = 15 * time.Second
	// pingGRPCAfter replaces pingAfter for gRPC calls. By default, a gRPC server closes a connection, with all its
	// streams, that is pinged more often than every five minutes. To compensate, such connections take new calls only
	// for the time of dnsRefresh.
	pingGRPCAfter = 6 * time.Minute
)

// transports sends each attempt through the connection pool for its target.
type transports struct {
	ctx                caddy.Context
	egressFilter       egress.Filter
	sharedSettingsJSON json.RawMessage // Caddy JSON of the settings that all pools share, or nil
	dnsRefresh         time.Duration
	pingAfter          time.Duration

	mu    sync.RWMutex
	byKey map[upstream.TransportKey]*connPool
}

// connPool holds the connections for one transport key. Requests that http1 does not support use fallback.
type connPool struct {
	*http1.Transport
	fallback *reverseproxy.HTTPTransport
	cancel   context.CancelFunc // unloads the Caddy modules of fallback
}

func (c *connPool) close() {
	c.Close()
	c.fallback.Transport.CloseIdleConnections()
}

func newTransports(ctx caddy.Context, filter egress.Filter) *transports {
	return &transports{
		ctx:          ctx,
		egressFilter: filter,
		dnsRefresh:   dnsRefresh,
		pingAfter:    pingAfter,
		byKey:        map[upstream.TransportKey]*connPool{},
	}
}

// Send implements [upstream.Transport].
func (t *transports) Send(r *http.Request, key upstream.TransportKey, a *http1.Attempt) (*http.Response, error) {
	pool, err := t.poolFor(key)
	if err != nil {
		return nil, err
	}
	return pool.Send(r, a)
}

// poolFor returns the pool for key, and creates it on first use.
func (t *transports) poolFor(key upstream.TransportKey) (*connPool, error) {
	key.HTTP2Window = cmp.Or(key.HTTP2Window, memory.Process.Window()) // a resized node gets new pools

	t.mu.RLock()
	pool := t.byKey[key]
	t.mu.RUnlock()
	if pool != nil {
		return pool, nil
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	if pool := t.byKey[key]; pool != nil {
		return pool, nil
	}

	ctx, cancel := caddy.NewContext(t.ctx)
	pool, err := newConnPool(ctx, t.sharedSettingsJSON, key, t.egressFilter)
	if err != nil {
		cancel()
		return nil, err
	}

	http2Config := &http.HTTP2Config{
		SendPingTimeout:           t.pingAfter,
		PingTimeout:               t.pingAfter,
		MaxReceiveBufferPerStream: key.HTTP2Window,
	}
	if key.GRPC {
		http2Config.SendPingTimeout = pingGRPCAfter
	}
	pool.cancel = cancel
	t.byKey[key] = pool
	pool.fallback.Transport.HTTP2 = http2Config
	if key.HTTP2Window < memory.MaxWindow { // a socket's fixed buffer is often much smaller than what is asked for
		pool.Window = key.HTTP2Window
	}

	// A pool is replaced after a while if it dials a host name (key.Named), which must be resolved again, or if it has
	// a client certificate, which may have been replaced. For gRPC, see pingGRPCAfter. A pool with a connection limit
	// is never replaced, because the old and the new pool together could exceed the limit.
	needsRenewal := key.Named || key.GRPC || key.Certificate != nil
	if needsRenewal && pool.fallback.MaxConnsPerHost == 0 {
		time.AfterFunc(t.dnsRefresh, func() {
			t.mu.Lock()
			defer t.mu.Unlock()
			if t.byKey[key] == pool { // unless its address was dropped
				t.retirePool(key)
			}
		})
	}
	return pool, nil
}

// keepDiscovered retires the pools of the discovered addresses that are not among the given ones.
func (t *transports) keepDiscovered(addresses map[string]bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for key := range t.byKey {
		if key.Discovered != "" && !addresses[key.Discovered] {
			t.retirePool(key)
		}
	}
}

// retirePool makes later requests use a new pool. The old connections close when their requests end. The caller holds
// mu.
func (t *transports) retirePool(key upstream.TransportKey) {
	old := t.byKey[key]
	delete(t.byKey, key)

	// Wait for requests that already hold the old pool: one that starts after close makes net/http keep idle
	// connections again.
	time.AfterFunc(time.Second, func() {
		old.close()
		old.cancel()
	})
}

func (t *transports) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, pool := range t.byKey {
		pool.close()
	}
}

// newConnPool creates the connection pool for key, with its HTTP versions, TLS settings and egress filter (which blocks
// forbidden addresses). base is the JSON of the service's proxy.transport, whose settings take precedence.
func newConnPool(
	ctx caddy.Context, base json.RawMessage, key upstream.TransportKey, filter egress.Filter,
) (*connPool, error) {
	compression := false
	transport := &reverseproxy.HTTPTransport{
		DialTimeout: caddy.Duration(cmp.Or(key.ConnectTimeout, connectTimeout)),
		Compression: &compression, // the client and the upstream negotiate the encoding
		KeepAlive:   &reverseproxy.KeepAlive{MaxIdleConnsPerHost: maxIdleConns},
		TLS:         &reverseproxy.TLSConfig{InsecureSkipVerify: key.SkipVerify, ServerName: key.ServerName},
	}
	if base != nil {
		if err := json.Unmarshal(base, transport); err != nil {
			return nil, fmt.Errorf("transport: %w", err)
		}
	}

	transport.ReadTimeout = 0 // the exchange applies it to each response, instead of the connection

	if !key.TLS {
		transport.TLS = nil
	} else if transport.TLS != nil && transport.TLS.HandshakeTimeout == 0 {
		transport.TLS.HandshakeTimeout = transport.DialTimeout
	}

	forceHTTP2 := chooseVersions(transport, key)

	if err := transport.Provision(ctx); err != nil {
		return nil, fmt.Errorf("transport: %w", err)
	}

	chosenByScript := key.Scripted
	egress.Protect(transport.Transport, filter, chosenByScript)
	if key.Socket != "" {
		egress.UseSocket(transport.Transport, filter, key.Socket)
	}

	customizeTLS(transport, key, forceHTTP2)
	return &connPool{Transport: newHTTP1(transport), fallback: transport}, nil
}

// chooseVersions sets the HTTP versions of a transport that is not yet provisioned. It reports whether the transport
// must use only HTTP/2.
//
// Versions that the transport already has take precedence over key.HTTP2, but are ignored for a health check that
// chooses its own protocol (key.OwnScheme). An upgrade, as to a WebSocket, uses HTTP/1.1 if that is allowed.
func chooseVersions(transport *reverseproxy.HTTPTransport, key upstream.TransportKey) (forceHTTP2 bool) {
	if key.OwnScheme {
		transport.Versions = nil
	}
	forceHTTP2 = key.HTTP2 && transport.Versions == nil
	if forceHTTP2 && !key.TLS {
		transport.Versions = []string{"h2c"}
	}
	allowsHTTP1 := !forceHTTP2 && (transport.Versions == nil || slices.Contains(transport.Versions, "1.1"))
	if key.Upgrade && allowsHTTP1 {
		transport.Versions = []string{"1.1"}
	}
	return forceHTTP2
}

// customizeTLS gives a provisioned transport the client certificate of key, and the subject alternative names to verify
// in place of the server name. With forceHTTP2, TLS connections offer only HTTP/2.
func customizeTLS(transport *reverseproxy.HTTPTransport, key upstream.TransportKey, forceHTTP2 bool) {
	base := transport.Transport
	needsTLSConfig := key.TLS && (forceHTTP2 || key.Certificate != nil || key.AltNames != "")
	if needsTLSConfig && base.TLSClientConfig == nil {
		base.TLSClientConfig = new(tls.Config)
	}
	config := base.TLSClientConfig

	if key.Certificate != nil {
		// Send the client certificate even if the upstream asks for one from another CA, because the upstream's error
		// is then more useful.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			return key.Certificate, nil
		}
	}
	if key.TLS && key.AltNames != "" {
		requireAltName(config, strings.Split(key.AltNames, " "))
	}
	if key.TLS && forceHTTP2 {
		base.Protocols = new(http.Protocols)
		base.Protocols.SetHTTP2(true)
		config.NextProtos = []string{"h2"}
	}
}

// newHTTP1 returns an HTTP/1.1 transport with the settings of fallback, which gets the requests that it does not
// support.
func newHTTP1(fallback *reverseproxy.HTTPTransport) *http1.Transport {
	t := http1.New(fallback.Transport, fallback)
	// Only fallback can use HTTP/3, so it gets all TLS connections if that version is allowed.
	if slices.Contains(fallback.Versions, "3") {
		t.LeaveTLSToFallback()
	}
	return t
}
