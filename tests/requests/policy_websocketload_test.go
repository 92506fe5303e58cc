package requests

import (
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

func TestWebSocketMessagesWait(t *testing.T) {
	t.Parallel()
	g := startSocketGateway(t, "vms 1", "heap 16MiB", "body 1MiB")
	t.Run("for memory", g.waitsForMemory)
	t.Run("for a VM", g.waitsForVM)
}

// The broadcast is larger than the memory for messages, and passes two steps.
func (g *socketGateway) waitsForMemory(t *testing.T) {
	g.Module("reads", `export const upstreamMessage = (ctx, message) => { message.data.length }`)
	g.Route("feed", "up", "", fixture.Use(socketStep("reads", fields{"n": 1}), socketStep("reads", fields{"n": 2})))
	snapshot := strings.Repeat("x", 500_000)

	var clients, upstreams []*socketPeer
	for range 40 {
		client, upstream := g.open(t, "/feed")
		clients = append(clients, client)
		upstreams = append(upstreams, upstream)
	}

	var peers sync.WaitGroup
	for i := range clients {
		peers.Go(func() { upstreams[i].send(snapshot) })
		peers.Go(func() {
			if got := clients[i].receive(); got != snapshot {
				t.Errorf("reader %d got %.20q, want the message", i, got)
			}
		})
	}
	peers.Wait()
}

func TestWebSocketBackgroundWorkKeepsItsMessagesMemory(t *testing.T) {
	t.Parallel()
	g := startSocketGateway(t, "heap 16MiB", "body 1MiB")

	// The reports end only once the connection has stopped sending more, so their number shows the memory's limit.
	var pending, peak atomic.Int64
	var lastArrival atomic.Pointer[time.Time]
	audit := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		lastArrival.Store(new(time.Now()))
		if n := pending.Add(1); n > peak.Load() {
			peak.Store(n)
		}
		for time.Since(*lastArrival.Load()) < 300*time.Millisecond {
			time.Sleep(10 * time.Millisecond) //nolint:forbidigo // no event says that the gateway holds back
		}
		pending.Add(-1)
	}))
	t.Cleanup(audit.Close)

	g.Module("reports", `export const clientMessage = (ctx, message) => {
		ctx.waitUntil(fetch("`+audit.URL+`", { method: "POST", body: message.data }));
	}`)
	g.Route("reported", "up", "", fixture.Use(socketStep("reports", fields{})))
	client, upstream := g.open(t, "/reported")

	message := strings.Repeat("x", 1_000_000)
	for i := range 20 {
		client.send(message)
		if got := upstream.receive(); got != message {
			t.Fatalf("message %d: got %.20q, want the message", i, got)
		}
	}
	if got := peak.Load(); got < 1 || got > 8 {
		t.Errorf("background work held %d messages of 1 MB at once, want 1 to 8, which is half of heap", got)
	}
}

func (g *socketGateway) waitsForVM(t *testing.T) {
	// The first message leaves work that ends when the document exists.
	g.Put("collection", "flags", fields{})
	g.Module("holder", `import { getDocument } from "dgate/state";
	const hold = async () => {
		while (!(await getDocument("go", "flags"))) await new Promise((done) => setTimeout(done, 20));
	};
	export const clientMessage = (ctx) => { ctx.waitUntil(hold()) }`)
	g.Route("held", "up", "", fixture.Use(socketStep("holder", fields{})))
	g.Route("release", "", `import { addDocument } from "dgate/state";
	export const requestHandler = async () => { await addDocument({ id: "go", collection: "flags", data: {} }) }`, nil)

	client, upstream := g.open(t, "/held")
	client.send("first", "second")
	upstream.expect("first")
	if err := g.AwaitLog(`messages are waiting for a VM.*"held".*ctx.waitUntil holds 1 of them`); err != nil {
		t.Fatal(err)
	}

	g.ExpectStatus("/release", 204)
	upstream.expect("second")
	if page := g.Page(t, "/dgate/metrics"); strings.Contains(page, `kind="busy"`) {
		t.Errorf("the wait was counted as a failure:\n%s", page)
	}
}
