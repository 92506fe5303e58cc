package requests

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/gobwas/ws"

	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// taggingModule appends its option tag, or else the given one, to all messages.
func taggingModule(tag string) string {
	return fmt.Sprintf(`export function clientMessage(ctx, message) {
		if (message.data.startsWith("throw")) throw new Error("broken");
		message.data += ctx.options.tag ?? %q;
	}
	export const upstreamMessage = clientMessage;`, tag)
}

func socketStep(module string, options fields) fields {
	return fixture.With("websocket", fields{"module": module, "options": options})
}

type socketOpener func(*testing.T, string, ...ws.Frame) (client, upstream *socketPeer)

// The subtests share a gateway, and the last one stops it.
func TestWebSocketPolicy(t *testing.T) {
	mark.Racing(t)
	t.Parallel()
	g := startSocketGateway(t)
	g.Module("tag", taggingModule("!"))

	steps := fixture.Use(socketStep("tag", fields{"tag": "1"}), socketStep("tag", fields{"tag": "2"}))
	g.Route("tunnel", "up", "", steps)
	g.Route("proxy", "proxied", "", steps)
	g.Route("fetch", "", `import { service } from "dgate";
		export const requestHandler = (ctx) => service("up").fetch(ctx.request());`, steps)

	for _, path := range []string{"/tunnel", "/proxy", "/fetch"} {
		for protocol, open := range map[string]socketOpener{"HTTP1": g.open, "HTTP2": g.openHTTP2} {
			t.Run("no message passes without its hooks"+path+"/"+protocol, func(t *testing.T) {
				hooksSeeEveryMessage(t, open, path)
				failuresCloseBothEnds(t, open, path)
			})
		}
	}

	t.Run("other requests and responses are refused", g.refusesOtherTraffic)
	t.Run("revocation closes with 1008", g.closesAtRevocation)
	t.Run("hooks see a consumer's changes", g.followsConsumer)
	t.Run("the guide's audit", g.auditsAsInGuide)
	t.Run("the guide's budget", g.budgetsAsInGuide)
	t.Run("the guide's refresh", g.refreshesAsInGuide)
	t.Run("hooks that never run get a warning", g.refusesIdleHooks)
	t.Run("rejected connections are counted", g.countsRejections)
	t.Run("connections follow changes", g.followsChanges)
	t.Run("a moved step does not stand in for an edited one", g.tellsStepsApart)
	t.Run("canaries count open connections", g.followsCanaries)
	t.Run("messages are reported once", g.reportsMessages)
	t.Run("shutdown closes within a buffered frame", g.closesAtShutdown)
}

func hooksSeeEveryMessage(t *testing.T, open socketOpener, path string) {
	client, upstream := open(t, path, ws.NewTextFrame([]byte("early")))
	upstream.expect("early12")

	fragments := []ws.Frame{
		ws.NewFrame(ws.OpText, false, []byte("caf\xc3")),
		ws.NewPingFrame([]byte("between")),
		ws.NewFrame(ws.OpContinuation, true, []byte("\xa9")),
	}
	client.write(fragments...)
	upstream.expect("ping between", "café12")
	upstream.write(fragments...)
	client.expect("ping between", "café21")

	large := strings.Repeat("x", 70_000)
	client.send(large)
	upstream.expect(large + "12")

	upstream.write(ws.NewCloseFrame(ws.NewCloseFrameBody(4321, "done")))
	client.expect("close 4321")
	upstream.expect("close 4321")
}

func failuresCloseBothEnds(t *testing.T, open socketOpener, path string) {
	client, upstream := open(t, path)
	client.send("before", "throw", "after")
	client.expect("close 1011")
	upstream.expect("before12", "close 1001")

	client, upstream = open(t, path)
	upstream.send("throw", "after")
	client.expect("close 1011")
	upstream.expect("close 1001")

	client, upstream = open(t, path)
	client.Close()
	upstream.expect("EOF")
}

func (g *socketGateway) refusesOtherTraffic(t *testing.T) {
	g.Route("mixed", "up", "", fixture.Use(fixture.With("websocket", fields{"allow_http": true})))
	otherUpgrade := http.Header{"Connection": {"Upgrade"}, "Upgrade": {"words"}}

	for _, c := range []struct {
		request harness.Request
		want    int
	}{
		{harness.Request{URL: "/tunnel?plain"}, 426},
		{harness.Request{URL: "/tunnel?plain", Method: http.MethodPost, Header: handshakeHeader()}, 426},
		{harness.Request{URL: "/tunnel?plain", Header: handshakeHeader()}, 502},
		{harness.Request{URL: "/tunnel?compress", Header: handshakeHeader()}, 502},
		{harness.Request{URL: "/proxy?compress", Header: handshakeHeader()}, 502},
		{harness.Request{URL: "/fetch?compress", Header: handshakeHeader()}, 502},
		{harness.Request{URL: "/mixed?plain"}, 200},
		{harness.Request{URL: "/mixed?plain", Header: otherUpgrade}, 426},
	} {
		if got := g.Do(c.request); got.Status != c.want {
			t.Errorf("%+v: got %s, want %d", c.request, got, c.want)
		}
	}
}

func (g *socketGateway) closesAtRevocation(t *testing.T) {
	path := "/keyed?key=" + g.Consumer("ada")
	guard := fixture.With("key-auth", fields{"key_query": "key"})
	g.Route("keyed", "up", "", fixture.Use(guard, socketStep("tag", fields{})))
	client1, upstream1 := g.open(t, path)
	client2, upstream2 := g.openHTTP2(t, path)

	g.CLI("key", "delete", "ada")
	client1.expect("close 1008")
	upstream1.expect("close 1001")
	client2.expect("close 1008")
	upstream2.expect("close 1001")
}

func (g *socketGateway) followsConsumer(t *testing.T) {
	path := "/plans?key=" + g.Consumer("bob")
	g.Module("plans", `export const clientMessage = (ctx, message) => {
		message.data = [ctx.consumer.plan, ctx.consumer.tags, ctx.consumer.data?.topic].join();
	}`)
	guard := fixture.With("key-auth", fields{"key_query": "key"})
	g.Route("plans", "up", "", fixture.Use(guard, socketStep("plans", fields{})))
	client1, upstream1 := g.open(t, path)
	client2, upstream2 := g.openHTTP2(t, path)
	client1.send("")
	upstream1.expect("gold,,")

	g.Put("consumer", "bob", fields{"plan": "free", "tags": []string{"eu"}, "data": fields{"topic": "lights"}})
	for client, upstream := range map[*socketPeer]*socketPeer{client1: upstream1, client2: upstream2} {
		g.Eventually(func() error {
			client.send("")
			if got, want := upstream.receive(), "free,eu,lights"; got != want {
				return fmt.Errorf("the hook sees %q, want %q", got, want)
			}
			return nil
		})
	}
}

func (g *socketGateway) refusesIdleHooks(t *testing.T) {
	for _, c := range []struct{ exports, steps, want string }{
		{"requestModifier upstreamMessage", "module: idle", "no step runs the hook upstreamMessage"},
		{"requestModifier upstreamMessage", "module: idle, websocket: {module: idle}", ""},
		{"clientMessage upstreamMesage", "websocket: {module: idle}", "did you mean upstreamMessage?"},
		{"requestModifier clientMessages", "module: idle", ""},
	} {
		var code string
		for name := range strings.FieldsSeq(c.exports) {
			code += "export function " + name + "() {}\n"
		}
		fixture.WriteFile(t, g.Caddy, "idle.js", code)
		fixture.WriteFile(t, g.Caddy, "idle.yaml", "modules: [{name: idle, payloadFile: idle.js}]\n"+
			"routes: [{name: idle, paths: [/idle], service: up, public: true, use: ["+c.steps+"]}]")

		if c.want == "" {
			g.CLI("apply", "-f", g.Dir+"/idle.yaml")
		} else {
			g.ExpectCLIError(c.want, "apply", "-f", g.Dir+"/idle.yaml")
		}
	}
}

func (g *socketGateway) countsRejections(t *testing.T) {
	g.Module("closer", `export const clientMessage = (ctx, message) => ctx.socket().close(Number(message.data))`)
	g.Route("closer", "up", "", fixture.Use(fixture.With("websocket", fields{}), socketStep("closer", fields{})))
	for _, code := range []string{"1000", "1008", "4403"} {
		client, upstream := g.open(t, "/closer")
		client.send(code)
		client.expect("close " + code)
		upstream.expect("close 1001")
		client.Close()
		upstream.Close()
	}

	// A connection is counted before it is logged.
	if err := g.AwaitLog(`(?s)("route":"closer",[^\n]*"close_code".*){3}`); err != nil {
		t.Fatal(err)
	}
	g.Shows(t, "/dgate/metrics",
		`dgate_websocket_connections_total{namespace="default",result="closed",route="closer"} 1`,
		`dgate_websocket_connections_total{namespace="default",result="rejected",route="closer"} 2`,
	)
}

func (g *socketGateway) followsChanges(t *testing.T) {
	g.Module("edited", taggingModule("old"))
	g.Route("edited", "up", "", fixture.Use(socketStep("edited", fields{})))
	client, upstream := g.open(t, "/edited")
	expectTag := func(tag string) {
		t.Helper()
		client.send("")
		upstream.expect(tag)
	}
	expectTag("old")

	g.Module("edited", taggingModule("new"))
	expectTag("new")

	if err := g.Reload(); err != nil {
		t.Fatal(err)
	}
	expectTag("new")

	step := socketStep("edited", fields{"tag": "option"})
	g.Route("edited", "proxied", "", fixture.Use(step))
	expectTag("option")

	g.Route("edited", "up", "", fixture.Use(socketStep("tag", fields{}), step))
	expectTag("option")

	g.Route("edited", "up", "", fixture.Use(socketStep("tag", fields{})))
	client.send("unseen")
	client.expect("close 1012")
	upstream.expect("close 1001")
}

func (g *socketGateway) tellsStepsApart(t *testing.T) {
	moved := socketStep("tag", fields{"tag": "moved"})
	g.Route("swapped", "up", "", fixture.Use(socketStep("tag", fields{"tag": "old"}), moved))
	client, upstream := g.open(t, "/swapped")

	g.Route("swapped", "up", "", fixture.Use(moved, socketStep("tag", fields{"tag": "new"})))
	client.send("unseen")
	client.expect("close 1012")
	upstream.expect("close 1001")
}

func (g *socketGateway) followsCanaries(t *testing.T) {
	g.Module("tried", taggingModule("live"))
	g.Route("tried", "up", "", fixture.Use(socketStep("tried", fields{})))
	earlierClient, earlierUpstream := g.open(t, "/tried")

	module := fields{"name": "tried", "payload": []byte(taggingModule("canary"))}
	id := g.Try("canary=100", fixture.Operation{Kind: "module", Put: module}).ID
	client, upstream := g.open(t, "/tried")
	client.send("")
	upstream.expect("canary")
	earlierClient.send("")
	earlierUpstream.expect("live")
	g.AwaitReport(id, func(r *candidate.Report) bool { return r.Canary == candidate.Served{Requests: 1} })

	failing, _ := g.open(t, "/tried")
	failing.send("throw")
	failing.expect("close 1011")
	g.AwaitReport(id, func(r *candidate.Report) bool { return r.Canary.Failures == 1 })

	g.CLI("candidate", "abort")
	client.send("")
	upstream.expect("live")
}

func (g *socketGateway) reportsMessages(t *testing.T) {
	g.Route("counted", "up", "", fixture.Use(socketStep("tag", fields{}), fixture.With("websocket", fields{})))
	g.WantText(
		"explain",
		g.CLI("explain", "GET", "/counted"),
		"websocket with module tag",
		"clientMessage, upstreamMessage",
	)

	client, upstream := g.open(t, "/counted")
	upstream.send("a")
	client.expect("a!")
	client.send("b", "c", "throw")
	client.expect("close 1011")
	upstream.expect("b!", "c!", "close 1001")

	const summary = `"client_messages":3,"upstream_messages":1,"dropped_messages":1,"close_code":1011`
	if err := g.AwaitLog(`"route":"counted".*` + summary + `.*"outcome":"script"`); err != nil {
		t.Error(err)
	}
	if got := g.AwaitFailures("route=counted", 1)[0].WebSocket; got == nil || got.CloseCode != 1011 {
		t.Errorf("the event of the connection has %v, want close code 1011", got)
	}
	g.Shows(t, "/dgate/metrics",
		`dgate_websocket_messages_total{direction="client",namespace="default",result="forwarded",route="counted"} 2`,
		`dgate_websocket_messages_total{direction="client",namespace="default",result="rejected",route="counted"} 1`,
	)
}

func (g *socketGateway) closesAtShutdown(t *testing.T) {
	client, upstream := g.open(t, "/tunnel")
	frame := ws.MustCompileFrame(ws.NewTextFrame([]byte("a message")))
	upstream.out.Write(append(frame, frame[:3]...))
	client.expect("a message21")

	if err := g.Stop(); err != nil {
		t.Fatal(err)
	}
	client.expect("close 1001")
	upstream.expect("close 1001")
}

// Real clients and servers see the same with hooks that change nothing, and with limits alone, as without the step.
func TestWebSocketPolicyIsTransparent(t *testing.T) {
	mark.Counterpart(t)
	t.Parallel()
	g := fixture.Start(t, harness.DefaultCaddyfile)
	g.Service("node", nil, "http://"+fixture.StartCounterpart(t, "websockets/server.js"))
	g.Module("reads", `export const clientMessage = (ctx, message) => { ctx.set("last", message.data) };
		export const upstreamMessage = clientMessage;`)

	for name, steps := range map[string]fields{
		"plain":   nil,
		"limited": fixture.Use(fixture.With("websocket", fields{})),
		"hooked":  fixture.Use(socketStep("reads", fields{})),
	} {
		g.Route(name, "node", "", steps)
		if output, err := fixture.Counterpart(t, "websockets/client.js", g.Site, "/"+name).
			CombinedOutput(); err != nil {
			t.Errorf("the clients on route %s: %v\n%s", name, err, output)
		}
	}
}
