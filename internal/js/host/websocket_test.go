package host_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/hosttest"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// webSocketPrelude has talk, which returns the events of a connection once it has closed.
const webSocketPrelude = `const base = %q;
const talk = (path, opened, received, init) => new Promise((done) => {
	const ws = new WebSocket(base + path, init), log = [];
	ws.onopen = () => opened?.(ws, log);
	ws.addEventListener("message", (e) => received ? received(ws, e.data, log) : log.push(e.data));
	ws.onerror = (e) => log.push(String(e.error));
	ws.onclose = (e) => done([...log, e.code, e.reason, e.wasClean]);
});
const thrown = (fn) => { try { fn() } catch (e) { return e.name } };`

const bodyLimit = 200_000

// serve starts a server that does what the path says. It reports what each echo connection received.
func serve(t *testing.T) (server *httptest.Server, ended <-chan string) {
	t.Helper()
	reports := make(chan string, 100)
	server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/redirect" {
			http.Redirect(w, r, "/echo", http.StatusFound)
			return
		}

		ws, err := websocket.Accept(w, r, &websocket.AcceptOptions{Subprotocols: []string{"chat"}})
		if err != nil {
			return
		}
		defer ws.CloseNow() //nolint:errcheck // the client reports failures
		ws.SetReadLimit(-1)

		ctx := t.Context()
		n, _ := strconv.Atoi(r.URL.RawQuery)
		switch r.URL.Path {
		case "/drop":
			return
		case "/silent":
			<-ctx.Done()
			return

		case "/headers":
			_ = ws.Write(ctx, websocket.MessageText, []byte(r.Header.Get("Authorization")+" "+r.UserAgent()))
		case "/invalid":
			_ = ws.Write(ctx, websocket.MessageText, []byte{0xff})
		case "/size":
			_ = ws.Write(ctx, websocket.MessageText, []byte(strings.Repeat("x", n)))
		case "/count":
			for i := range n {
				_ = ws.Write(ctx, websocket.MessageText, fmt.Appendf(nil, "%-1000d", i))
			}

		default:
			reports <- echo(ctx, ws, r.URL.Path == "/echo")
			return
		}

		_ = ws.Close(4000, "bye")
	}))
	t.Cleanup(server.Close)
	return server, reports
}

func echo(ctx context.Context, ws *websocket.Conn, respond bool) string {
	for all := ""; ; {
		kind, data, err := ws.Read(ctx)
		if err != nil {
			return fmt.Sprintf("%s%d", all, websocket.CloseStatus(err))
		}
		all += string(data) + " "
		if respond {
			_ = ws.Write(ctx, kind, data)
		}
	}
}

func newWebSocketHost(t *testing.T, base string, options fetch.Options) (hosttest.Host, *fetch.Client) {
	t.Helper()
	client := fetch.New(options)
	t.Cleanup(client.Close)
	return hosttest.Host{
		Globals: host.Globals(host.Deps{Fetch: client}), Prelude: fmt.Sprintf(webSocketPrelude, base),
		Limits: js.Limits{Body: bodyLimit, CPU: 20 * time.Second, Timeout: 2 * time.Minute},
	}, client
}

func TestWebSocketClient(t *testing.T) {
	server, _ := serve(t)
	h, _ := newWebSocketHost(t, server.URL, fetch.Options{})
	h.Globals = append(h.Globals, native.Function("hang", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return js.Async(vm, func(ctx context.Context) (int, error) { <-ctx.Done(); return 0, ctx.Err() }, nil)
	}))

	h.Run(t, map[string]hosttest.Case{
		"text": {
			Code: `return talk("/echo", (ws) => { ws.send("é"); ws.send(""); ws.send(1) }, (ws, data, log) => log.push(data) === 3 && ws.close(3001, "done"))`,
			Want: `["é","","1",3001,"done",true]`,
		},
		"bytes are copied": {
			Code: `return talk("/echo", (ws) => { ws.binaryType = "arraybuffer"; const b = Uint8Array.of(1, 2, 3); ws.send(b.subarray(1)); b.fill(0) }, (ws, data, log) => { log.push([...new Uint8Array(data)]); ws.close() })`,
			Want: `[[2,3],1005,"",true]`,
		},
		"blob": {
			Code: `const [b] = await talk("/echo", (ws) => ws.send(new Blob(["ab"])), (ws, data, log) => { log.push(data); ws.close() }); return b.text()`,
			Want: `"ab"`,
		},
		"options": {
			Code: `return talk("/headers", (ws, log) => log.push(ws.protocol, ws.url.slice(0, 3)), null, { protocols: ["x", "chat"], headers: { Authorization: "t" } })`,
			Want: `["chat","ws:","t DGate-Client/1.0",4000,"bye",true]`,
		},
		"more than the limit in all": {
			Code: `let n = 0; await talk("/count?2000", null, (ws, data) => { if (Number(data) === n) n++ }); return n`,
			Want: `2000`,
		},
		"at the limit": {Code: `return (await talk("/size?200000"))[0].length`, Want: `200000`},
		"over the limit": {
			Code: `return talk("/size?200001")`,
			Want: `["Error: WebSocket: a message is larger than 200000 bytes (limit body)",1006,"",false]`,
		},
		"queue is bounded": {
			Code: `const ws = new WebSocket(base + "/silent"); await new Promise((done) => ws.onopen = done);
			const chunk = new Uint8Array(50000); return [thrown(() => { for (;;) ws.send(chunk) }), ws.bufferedAmount <= 200000]`,
			Want: `["RangeError",true]`,
		},
		"closes while messages arrive": {
			Code: `const ends = new Set(); for (let i = 0; i < 20; i++) ends.add((await talk("/count?50", null, (ws) => ws.close(4000, "bye"))).join()); return [...ends]`,
			Want: `["4000,bye,true"]`,
		},
		"invalid text": {
			Code: `return talk("/invalid")`,
			Want: `["TypeError: WebSocket: a text message is not valid UTF-8",1006,"",false]`,
		},
		"dropped": {Code: `return (await talk("/drop")).slice(1)`, Want: `[1006,"",false]`},
		"close is ignored": {
			Code: `return (await talk("/silent", (ws) => ws.close())).slice(1)`, Want: `[1006,"",false]`,
		},
		"no redirects": {
			Code: `const [error, code] = await talk("/redirect"); return [error.endsWith("302"), code]`,
			Want: `[true,1006]`,
		},
		"close before open": {
			Code: `const ws = new WebSocket(base + "/echo"), log = [ws.readyState]; ws.onopen = () => log.push("open"); ws.close(); log.push(ws.readyState); const e = await new Promise((done) => ws.onclose = done); return [...log, ws.readyState, e.code]`,
			Want: `[0,2,3,1006]`,
		},
		"listener throws": {
			Code: `return talk("/count?2", null, (ws, data, log) => { log.push(Number(data)); throw new Error("oh") })`,
			Want: `[0,1,4000,"bye",true]`,
		},
		"counts as an operation": {
			Code: `for (let i = 0; i < 1000; i++) hang(); return (await talk("/drop"))[0]`,
			Want: `"RangeError: more than 1000 concurrent operations: await some of them first"`,
		},
		"arguments": {
			Code: `const ws = new WebSocket(base + "/silent"), open = (...args) => () => new WebSocket(...args);
			return [open("/a"), open(base.replace("http", "ftp")), open(base + "/#"), open(base, ["a", "A"]), open(base, "a b"), open(base, { agent: 1 }), open(base, { headers: { Upgrade: "x" } }),
				() => ws.send("x"), () => ws.close(1001), () => ws.close(1000, "é".repeat(62))].map(thrown).join(" ").replaceAll("Error", "")`,
			//nolint:dupword // the names of the errors, in order
			Want: `"Syntax Syntax Syntax Syntax Syntax Type Type InvalidState InvalidAccess Syntax"`,
		},
	})

	if got := h.Load(t, `new WebSocket(base)`); !strings.Contains(got, "connect in a hook") {
		t.Errorf("at the top level: %q", got)
	}
}

// TestWebSocketEndsWithHook keeps a socket for the next call on its VM.
func TestWebSocketEndsWithHook(t *testing.T) {
	server, ended := serve(t)
	h, _ := newWebSocketHost(t, server.URL, fetch.Options{})
	engine := js.NewEngine(js.Options{Hooks: []string{"test"}, Globals: h.Globals})
	program, err := engine.Compile(t.Context(), []js.Source{{Name: "test", Code: []byte(h.Prelude + `let ws;
	export async function test() {
		if (!ws) await new Promise((done) => (ws = new WebSocket(base + "/sink")).onopen = done);
		return ws.readyState + " " + thrown(() => { ws.send("a"); ws.send("b") });
	}`)}}, h.Limits)
	if err != nil {
		t.Fatal(err)
	}

	pool := engine.NewPool(program, h.Limits, nil)
	defer pool.Close()
	vm, err := pool.Get(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	defer pool.Put(vm)

	for _, want := range []string{"1 undefined", "3 InvalidStateError"} {
		run := vm.Start(t.Context(), 0, t)
		if got, err := run.Wait(); err != nil || got.String() != want {
			t.Errorf("result = %v, %v, want %s", got, err, want)
		}
		run.End()
	}

	if got, want := <-ended, "a b 1001"; got != want {
		t.Errorf("the server received %q, want %q", got, want)
	}
}

// offline stands in for the network, as in module tests, and for the transport, as in rehearsals.
type offline struct{}

func (offline) Dial(context.Context, string, bool) (net.Conn, error) {
	return nil, errors.New("offline")
}

func (offline) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("rehearsal") }

func TestWebSocketNetworkRules(t *testing.T) {
	var reached atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		reached.Add(1)
		_, _ = io.WriteString(w, "reached")
	}))
	defer server.Close()

	for want, options := range map[string]fetch.Options{
		"connections are disabled": {Policy: fetch.Off},
		"only public addresses":    {Policy: fetch.Public},
		"administrative address": {
			Forbidden: []netip.AddrPort{netip.MustParseAddrPort(server.Listener.Addr().String())},
		},
		"offline":   {FakeNetwork: offline{}},
		"rehearsal": {},
	} {
		h, client := newWebSocketHost(t, server.URL, options)
		if want == "rehearsal" {
			client.OverrideTransport = offline{}
		}
		got, err := h.Eval(t, `return talk("/?token=secret")`)
		if err != nil {
			t.Errorf("%s: connecting threw %v, want the refusal as an event", want, err)
			continue
		}

		if !strings.Contains(got, want) {
			t.Errorf("events of a refused connection = %s, want them to contain %q", got, want)
		}
		if strings.Contains(got, "secret") {
			t.Errorf("%s: events = %s, want them without the URL's token", want, got)
		}
		if reached.Load() > 0 {
			t.Errorf("%s: %d requests reached the server, want none", want, reached.Load())
		}
	}
}
