//go:build unix

package bench

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers"
	"github.com/dgate-io/caddy-dgate/internal/gateway/traffic"
)

const statsResources = `
services:
  - {name: up, urls: [http://%[1]s]}
  - {name: failing, urls: [FAILING]}
consumers:
  - {name: ada}
keys:
  - {name: a, consumer: ada, value: a-key-of-20-characters}
routes:
  - {name: "200", paths: [/200], methods: [GET], service: up}
  - {name: consumer, paths: [/consumer], methods: [GET], service: up, use: [{key-auth: {}}]}
  - {name: "429", paths: [/429], methods: [GET], service: up, use: [{key-auth: {}}, {rate-limit: {limit: 1, window: 1h}}]}
  - {name: "503", paths: [/503], methods: [GET], service: failing}
`

// BenchmarkStatistics reports what statistics add to a request that succeeds, matches no route, is throttled, or fails
// upstream. "ns/more" is the median difference of the handler's processor time with and without a recorder, in
// alternating batches. "ns/request" is the processor time of a whole request on a kept connection, which includes the
// small client and upstream of this process. BenchmarkDay in internal/gateway/traffic has the background work.
func BenchmarkStatistics(b *testing.B) {
	failing := httptest.NewServer(
		http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }),
	)
	defer failing.Close()
	server := benchmarkServer(b, strings.Replace(statsResources, "FAILING", failing.URL, 1))
	app, err := caddy.ActiveContext().App("dgate")
	if err != nil {
		b.Fatal(err)
	}

	gw := app.(handlers.App).Gateway()
	recorder := gw.Traffic
	for _, tt := range []struct {
		name   string
		status int
	}{{"200", 200}, {"consumer", 200}, {"404", 404}, {"429", 429}, {"503", 503}} {
		b.Run(tt.name, func(b *testing.B) {
			text := fmt.Sprintf(
				"GET /%s?page=2&sort=name HTTP/1.1\r\nHost: bench\r\nUser-Agent: bench\r\nAccept: */*\r\nX-Api-Key: a-key-of-20-characters\r\n\r\n",
				tt.name,
			)

			r, err := http.ReadRequest(bufio.NewReader(strings.NewReader(text)))
			if err != nil {
				b.Fatal(err)
			}
			r.RemoteAddr = "127.0.0.1:1"
			handle := func() { server.ServeHTTP(httptest.NewRecorder(), r.Clone(b.Context())) }
			send := connect(b, server.Listeners()[0].Addr().String(), text, tt.status)

			batch := func(with *traffic.Recorder, request func()) float64 {
				const n = 50
				gw.Traffic = with
				before := processorTime()
				for range n {
					request()
				}
				return float64(processorTime()-before) / float64(n*time.Nanosecond)
			}

			handle() // which uses up the limit
			var more, whole []float64
			for b.Loop() {
				whole = append(whole, batch(recorder, send))
				batch(recorder, handle) // to warm the caches
				more = append(
					more, (batch(recorder, handle)-batch(nil, handle)-batch(nil, handle)+batch(recorder, handle))/2,
				)
			}

			slices.Sort(more)
			slices.Sort(whole)
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(more[len(more)/2], "ns/more")
			b.ReportMetric(whole[len(whole)/2], "ns/request")
			b.ReportMetric(100*more[len(more)/2]/whole[len(whole)/2], "%")
		})
	}
}

// connect returns a function that sends a request on one connection, and expects a status.
func connect(b *testing.B, address, request string, status int) func() {
	b.Helper()
	conn, err := net.Dial("tcp", address)
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = conn.Close() })

	responses := bufio.NewReader(conn)
	return func() {
		if _, err := io.WriteString(conn, request); err != nil {
			b.Fatal(err)
		}
		res, err := http.ReadResponse(responses, nil)
		if err != nil || res.StatusCode != status {
			b.Fatalf("response to %q = %v, %v, want status %d", request, res, err, status)
		}
		_ = res.Body.Close() // which reads it
	}
}
