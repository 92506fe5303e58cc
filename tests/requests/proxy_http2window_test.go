package requests

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

const (
	downloadSize  = 8 << 20
	downloadChunk = 16 << 10
)

// startDownloadUpstream starts an HTTP/2 upstream that sends downloadSize bytes as fast as it may, and counts them.
func startDownloadUpstream(t testing.TB, scheme string) (url string, sent *atomic.Int64) {
	t.Helper()
	sent = new(atomic.Int64)
	up := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Content-Type"] = r.Header["Content-Type"]
		chunk := make([]byte, downloadChunk)
		for range downloadSize / downloadChunk {
			if _, err := w.Write(chunk); err != nil {
				return
			}
			sent.Add(downloadChunk)
		}
	}))
	t.Cleanup(up.Close)

	if scheme == "https" {
		up.EnableHTTP2 = true
		up.StartTLS()
	} else {
		up.Config.Protocols = new(http.Protocols)
		up.Config.Protocols.SetUnencryptedHTTP2(true)
		up.Start()
	}
	return scheme + "://" + up.Listener.Addr().String(), sent
}

// A windowCase is a way in which a response gets from an HTTP/2 upstream to the client.
type windowCase struct {
	scheme string
	proxy  fields // the service's field of that name
	header http.Header
	module string // SERVICE stands for the name of the service
}

// stall requests a download through a new service, and reads none of it. It returns once the upstream has filled a
// window of the given size. field is the service's http2Window.
func (c windowCase) stall(t *testing.T, g *fixture.Gateway, field string, window int64) (io.Reader, *atomic.Int64) {
	t.Helper()
	name := fmt.Sprint("window", window)
	url, sent := startDownloadUpstream(t, c.scheme)

	options := fields{"http2Window": field, "tlsSkipVerify": true}
	if c.proxy != nil {
		options["proxy"] = c.proxy
	}
	g.Service(name, options, url)
	if c.module == "" {
		g.Route(name, name, "", nil)
	} else {
		g.Route(name, "", strings.ReplaceAll(c.module, "SERVICE", name), nil)
	}

	req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, g.Site+"/"+name, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	maps.Copy(req.Header, c.header)

	res, err := fixture.NewStallingClient(t).Do(req)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = res.Body.Close() })

	g.Eventually(func() error {
		if got := sent.Load(); got < window-downloadChunk {
			return fmt.Errorf("the upstream has sent %d bytes with status %d, want %d", got, res.StatusCode, window)
		}
		return nil
	})
	return res.Body, sent
}

// The node's memory, or http2Window, limits what an upstream can send while the client reads nothing.
func TestHTTP2Window(t *testing.T) {
	t.Parallel()
	const (
		defaultWindow = 512 << 10 // of a node with 1 GiB
		largestWindow = 4 << 20
		// inTransit has left the window: it is with the client, or in the buffer with which the gateway copies.
		inTransit = fixture.StallingWindow + 384<<10

		fetches = `import { service } from "dgate"
			export const requestHandler = () => service("SERVICE").fetch("/")`
	)

	for name, tt := range map[string]windowCase{
		"h2c":                  {scheme: "h2c"},
		"https":                {scheme: "https"},
		"gRPC":                 {scheme: "h2c", header: http.Header{"Content-Type": {"application/grpc"}}},
		"shared reverse proxy": {scheme: "h2c", header: http.Header{"Incremental": {"?1"}}},
		"own reverse proxy":    {scheme: "https", proxy: fields{"flush_interval": -1}},
		"own transport": {
			scheme: "http", proxy: fields{"transport": fields{"protocol": "http", "versions": []string{"h2c", "2"}}},
		},
		"fetch": {scheme: "h2c", module: fetches},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			g := fixture.Start(t, fixture.WithH2C(fixture.WithLimits("cpu 1s,memory 1GiB")))
			body, sent := tt.stall(t, g, "", defaultWindow)

			// While a later download fills a larger window, the first has the time to send all that it can.
			tt.stall(t, g, "4MiB", largestWindow)
			if got := sent.Load(); got > defaultWindow+inTransit {
				t.Errorf("the upstream could send %d bytes, want at most %d", got, defaultWindow+inTransit)
			}

			if got, err := io.Copy(io.Discard, body); err != nil || got != downloadSize {
				t.Errorf("the client got %d bytes, %v, want %d", got, err, downloadSize)
			}
		})
	}
}

// BenchmarkHTTP2Window measures the throughput of one download over loopback, and the heap for each stalled one.
func BenchmarkHTTP2Window(b *testing.B) {
	for field, window := range map[string]int64{"4MiB": 4 << 20, "512KiB": 512 << 10, "64KiB": 64 << 10} {
		b.Run(field, func(b *testing.B) {
			url, sent := startDownloadUpstream(b, "h2c")
			g := fixture.Start(b, fixture.WithH2C(harness.DefaultCaddyfile))
			g.Service("files", fields{"http2Window": field}, url)
			g.Route("files", "files", "", nil)

			download := func(client *http.Client) io.ReadCloser {
				res, err := client.Get(g.Site + "/files") //nolint:noctx,bodyclose // the caller closes the body
				if err != nil {
					b.Fatal(err)
				}
				return res.Body
			}

			b.SetBytes(downloadSize)
			for b.Loop() {
				body := download(harness.Client)
				if _, err := io.Copy(io.Discard, body); err != nil {
					b.Fatal(err)
				}
				_ = body.Close()
			}

			const clients = 50
			g.Footprint() // empties the pools of buffers, which survive one collection
			before := g.Footprint().Heap
			sent.Store(0)
			for range clients {
				body := download(fixture.NewStallingClient(b))
				b.Cleanup(func() { _ = body.Close() })
			}

			g.Eventually(func() error {
				if got := sent.Load(); got < clients*window {
					return fmt.Errorf("the upstream has sent %d bytes, want %d", got, clients*window)
				}
				return nil
			})
			b.ReportMetric(float64(g.Footprint().Heap-before)/clients/(1<<20), "MiB/client")
		})
	}
}
