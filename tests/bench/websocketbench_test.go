package bench

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// chatMessage has 200 bytes, before and after the edit.
var chatMessage = fmt.Appendf(nil,
	`{"type":"message","id":123456,"room":"general","email":"ada@example.com","text":%q}`, strings.Repeat("x", 117),
)

// startChat starts a gateway with the routes plain and hooked, and returns it with the URL of their echo server.
func startChat(b *testing.B) (*fixture.Gateway, string) {
	upstream := harness.NewUpstream(b, "up", harness.HTTP).URL
	g := fixture.Start(b, harness.DefaultCaddyfile)
	g.Service("up", nil, upstream)
	g.Module("redact", `export function clientMessage(ctx, message) {
		const event = message.readJson();
		event.email = "***@example.com";
		message.writeJson(event);
	}
	export const upstreamMessage = clientMessage;`)

	g.Route("plain", "up", "", nil)
	g.Route("hooked", "up", "", fixture.Use(fixture.With("websocket", fields{"module": "redact"})))
	return g, upstream
}

// joinChat returns a connection that has exchanged a message, or nil after an error.
func joinChat(b *testing.B, url string) *websocket.Conn {
	conn, _, err := websocket.Dial(b.Context(), url, nil)
	if err != nil {
		b.Error(err) // not Fatal, because it may run on any goroutine
		return nil
	}
	b.Cleanup(func() { conn.CloseNow() })

	chat(b, conn, 1, 1)
	return conn
}

// chat sends batches of messages, and waits for the echoes of each batch.
func chat(b *testing.B, conn *websocket.Conn, batches, size int) {
	if conn == nil {
		return
	}

	for range batches {
		for range size {
			conn.Write(b.Context(), websocket.MessageText, chatMessage) // after an error, Read fails too
		}
		for range size {
			if _, _, err := conn.Read(b.Context()); err != nil {
				b.Error(err)
				return
			}
		}
	}
}

// BenchmarkWebSocketMessage reports the relay's processor time for a message. Each of 16 clients waits for its echo.
func BenchmarkWebSocketMessage(b *testing.B) {
	g, upstream := startChat(b)
	b.Run("plain", func(b *testing.B) { measureRelay(b, g.Site+"/plain", g.PID()) })
	b.Run("hooked", func(b *testing.B) { measureRelay(b, g.Site+"/hooked", g.PID()) })
	b.Run("node", func(b *testing.B) {
		url, pid := startNodeRelay(b, upstream)
		measureRelay(b, url, pid)
	})
}

func measureRelay(b *testing.B, url string, pid int) {
	conns := make([]*websocket.Conn, 16)
	for i := range conns {
		conns[i] = joinChat(b, url)
	}
	chatOnAll := func(echoes int) {
		var clients sync.WaitGroup
		for _, conn := range conns {
			clients.Go(func() { chat(b, conn, echoes, 1) })
		}
		clients.Wait()
	}
	chatOnAll(300) // warms up VMs and compilers

	const echoes = 1000
	before := processCPU(b, pid)
	for b.Loop() {
		chatOnAll(echoes)
	}

	messages := 2 * echoes * len(conns) * b.N
	b.ReportMetric(float64((processCPU(b, pid)-before).Microseconds())/float64(messages), "cpu-µs/message")
}

func startNodeRelay(b *testing.B, upstream string) (url string, pid int) {
	const dir = "../testdata/counterparts/websockets"
	if _, err := os.Stat(dir + "/node_modules"); err != nil {
		b.Skip("needs npm ci in " + dir)
	}

	address := ports.Free(b)
	_, port, _ := net.SplitHostPort(address)
	cmd := exec.Command("node", dir+"/relay.js", port, upstream)
	process, err := harness.Run(cmd, filepath.Join(b.TempDir(), "log"))
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(process.Kill)

	url = "http://" + address
	err = harness.Await(func() error {
		_, err := harness.Get(url)
		return err
	})
	if err != nil {
		b.Fatal(err)
	}
	return url, cmd.Process.Pid
}

// heapAndStacks returns the gateway's live memory in KiB.
func heapAndStacks(g *fixture.Gateway) float64 {
	var profile string
	for range 4 { // pools empty and stacks shrink over several collections
		profile = g.Do(harness.Request{URL: g.Admin + "/debug/pprof/heap?gc=1&debug=1"}).Body
	}

	var total float64
	for _, label := range []string{"# HeapAlloc = ", "# Stack = "} {
		var size float64
		_, after, _ := strings.Cut(profile, label)
		if _, err := fmt.Sscan(after, &size); err != nil {
			g.T.Fatal(err)
		}
		total += size
	}
	return total / 1024
}

// BenchmarkWebSocketIdle reports the memory of each of 5,000 connections. Run it with -benchtime 1x.
func BenchmarkWebSocketIdle(b *testing.B) {
	const connections, parallel = 5000, 50
	for _, route := range []string{"plain", "hooked"} {
		b.Run(route, func(b *testing.B) {
			g, _ := startChat(b)
			joinChat(b, g.Site+"/"+route)

			before := heapAndStacks(g)
			var clients sync.WaitGroup
			for range parallel {
				clients.Go(func() {
					for range connections / parallel {
						joinChat(b, g.Site+"/"+route)
					}
				})
			}
			clients.Wait()

			b.ReportMetric((heapAndStacks(g)-before)/connections, "KiB/connection")
		})
	}
}

// BenchmarkWebSocketGrowth reports how the gateway's memory grows with one connection. Run it with -benchtime 1x.
func BenchmarkWebSocketGrowth(b *testing.B) {
	g, _ := startChat(b)
	conn := joinChat(b, g.Site+"/hooked")
	chat(b, conn, 10, 100)

	b.Run("million", func(b *testing.B) {
		before := heapAndStacks(g)
		chat(b, conn, 5000, 100) // with the echoes, that is a million messages
		b.ReportMetric(heapAndStacks(g)-before, "KiB")
	})

	b.Run("unread", func(b *testing.B) {
		before := heapAndStacks(g)
		go sendForever(b.Context(), conn)
		awaitIdle(b, g.PID())
		b.ReportMetric(heapAndStacks(g)-before, "KiB")
	})
}

func sendForever(ctx context.Context, conn *websocket.Conn) {
	for {
		if err := conn.Write(ctx, websocket.MessageText, chatMessage); err != nil {
			return
		}
	}
}

// awaitIdle waits until a process has used no processor time for a second.
func awaitIdle(b *testing.B, pid int) {
	var earlier time.Duration
	for range time.Tick(time.Second) {
		used := processCPU(b, pid)
		if used == earlier {
			return
		}
		earlier = used
	}
}

// BenchmarkWebSocketBroadcast sends 200 KB to each of 2,000 readers at once, through a hook that edits it. Run it with
// -benchtime 1x.
func BenchmarkWebSocketBroadcast(b *testing.B) {
	const readers = 2000
	row := `{"id":12345,"text":"abcdefghijklmnopqrstuvwxyz"},`
	snapshot := []byte(`{"email":"ada@example.com","rows":[` + strings.Repeat(row, 200_000/len(row)) + `{}]}`)

	start := make(chan struct{})
	feed := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		conn, err := websocket.Accept(w, r, nil)
		if err != nil {
			return
		}
		defer conn.CloseNow()

		<-start
		conn.Write(b.Context(), websocket.MessageText, snapshot) // after an error, the reader misses it
		conn.Read(b.Context())
	}))
	b.Cleanup(feed.Close)

	g := fixture.Start(b, harness.DefaultCaddyfile)
	g.Service("feed", nil, feed.URL)
	g.Module("redact", `export function upstreamMessage(ctx, message) {
		const event = message.readJson();
		delete event.email;
		message.writeJson(event);
	}`)
	g.Route("feed", "feed", "", fixture.Use(fixture.With("websocket", fields{"module": "redact"})))

	var clients sync.WaitGroup
	var closed atomic.Int64
	for range readers {
		conn, _, err := websocket.Dial(b.Context(), g.Site+"/feed", nil)
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { conn.CloseNow() })
		conn.SetReadLimit(-1)

		clients.Go(func() {
			if _, _, err := conn.Read(b.Context()); err != nil {
				closed.Add(1)
			}
		})
	}

	b.ResetTimer()
	close(start)
	clients.Wait()
	b.ReportMetric(float64(closed.Load()), "closed")
	b.ReportMetric(g.PeakMiB(), "peak-MiB")
}
