package node

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// stallLoads are loads on 5,000 connections, or with many streams on each, whose data stops moving. The node may refuse
// or end any of their requests.
func stallLoads() []memoryLoad {
	const connections = 5000

	download := repeating(bulkRequest{path: "/load/file", stalls: true})
	upload := posting("/load/file", jsonList(2e6, 4000))
	http1 := func(handler http.HandlerFunc) func(*fixture.Gateway) {
		return withUpstream(startHTTP1Upstream, handler)
	}
	http2 := func(handler http.HandlerFunc) func(*fixture.Gateway) {
		return withUpstream(startHTTP2Upstream, handler)
	}

	loads := []memoryLoad{
		{name: "paused downloads", setUp: http1(serveEndlessly), request: download},
		{name: "paused downloads from HTTP2", setUp: http2(serveEndlessly), request: download},
		{name: "paused downloads over HTTP2", setUp: http2(serveEndlessly), request: download, streams: 1},
		{
			name:    "paused downloads that begin late",
			setUp:   http1(after(5*time.Second, serveEndlessly)),
			request: download,
		},
		{
			name: "paused streams", setUp: http2(serveEndlessly), request: download,
			clients: 40 * 250, streams: 250,
		},
		{
			name: "unread short responses", setUp: withModule(""),
			request: repeating(bulkRequest{path: "/load/text/130000", stalls: true}),
		},
		{
			name: "paused WebSockets", setUp: http1(serveFeed),
			request: repeating(bulkRequest{path: "/load/feed", header: webSocketHandshake(), stalls: true}),
		},
		{name: "uploads to a hung upstream", setUp: http1(after(time.Hour, nil)), request: upload},
		{
			name: "uploads over HTTP2 to a hung upstream", setUp: http1(after(time.Hour, nil)), request: upload,
			streams: 1,
		},
		{
			name:    "unfinished uploads",
			setUp:   withStep("validate", fixture.Fields{"body": fixture.Fields{"type": "array"}}),
			request: repeating(bulkRequest{path: "/load/quick", body: jsonList(6e4, 4000), omitsEnd: true}),
			clients: 80 * 250,
			streams: 250,
		},
		{
			name: "streams to a hung upstream", setUp: http2(after(time.Hour, nil)), request: getting("/load/file"),
			clients: 160 * 250, streams: 250,
		},
	}

	for i := range loads {
		load := &loads[i]
		if load.clients == 0 {
			load.clients = connections
		}
		load.onlyMiB = 512
		load.pause = time.Second // as Retry-After asks
		load.hasSmallBuffers = true
		load.failures = []int{http.StatusServiceUnavailable, http.StatusSwitchingProtocols, 0}
	}
	return append(loads, memoryLoad{
		name: "long polls", setUp: http1(respondAfter(10 * time.Second)), request: getting("/load/poll"),
		clients: 3500, onlyMiB: 512,
	})
}

// withUpstream sets up the route load with a service of its own.
func withUpstream(start func(testing.TB, http.HandlerFunc) string, handler http.HandlerFunc) func(*fixture.Gateway) {
	return func(g *fixture.Gateway) {
		g.Service("files", nil, start(g.T, handler))
		g.Route("load", "files", "", nil)
	}
}

// after returns a handler that does nothing for a while, not even read.
func after(delay time.Duration, handler http.HandlerFunc) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		sleep(r.Context(), delay)
		if r.Context().Err() == nil {
			handler(w, r)
		}
	}
}

// newCrowdClient returns a client that buffers so little that thousands fit into the machine. With HTTP/2 it uses TLS.
func newCrowdClient(t testing.TB, http2 bool) *http.Client {
	transport := &http.Transport{
		MaxIdleConnsPerHost: 1000,
		DialContext:         (&net.Dialer{Control: limitBuffers}).DialContext,
	}
	if http2 {
		transport.ForceAttemptHTTP2 = true
		transport.MaxConnsPerHost = 1
		transport.HTTP2 = &http.HTTP2Config{MaxReceiveBufferPerStream: 16 << 10}
		transport.TLSClientConfig = &tls.Config{
			InsecureSkipVerify: true,
			CurvePreferences:   []tls.CurveID{tls.X25519},
		}
	}

	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// limitBuffers keeps the test's own sockets from using up the memory that the kernel grants to TCP.
func limitBuffers(_, _ string, socket syscall.RawConn) error {
	return socket.Control(func(fd uintptr) {
		syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_RCVBUF, 32<<10)
		syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_SNDBUF, 32<<10)
	})
}

// startHTTP1Upstream starts an upstream with small buffers, and returns its URL.
func startHTTP1Upstream(t testing.TB, handler http.HandlerFunc) string {
	listener, err := (&net.ListenConfig{Control: limitBuffers}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	server := &http.Server{Handler: handler, BaseContext: func(net.Listener) context.Context { return t.Context() }}
	go server.Serve(listener)
	t.Cleanup(func() { server.Close() })
	return "http://" + listener.Addr().String()
}

// unendingReader blocks until its context ends.
type unendingReader struct{ ctx context.Context }

func (r unendingReader) Read([]byte) (int, error) {
	<-r.ctx.Done()
	return 0, io.ErrUnexpectedEOF
}
