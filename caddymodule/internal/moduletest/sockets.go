package moduletest

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"

	"github.com/coder/websocket"
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// maxUnreceived is how many messages an end keeps for receive() before it stops reading.
const maxUnreceived = 10_000

// socketPair has both ends of a WebSocket through the gateway.
type socketPair struct{ client, upstream *socketEnd }

// jsConnect implements connect(url, headers, protocols), where headers is a list of pairs.
func (g *gateway) jsConnect(vm *js.VM, call goja.FunctionCall) goja.Value {
	url := call.Argument(0).String()
	options := &websocket.DialOptions{HTTPHeader: http.Header{}, HTTPClient: g.socketClient()}
	vm.Must(vm.Runtime().ExportTo(call.Argument(2), &options.Subprotocols))

	var headers [][2]string
	vm.Must(vm.Runtime().ExportTo(call.Argument(1), &headers))
	for _, pair := range headers {
		options.HTTPHeader.Add(pair[0], pair[1])
	}

	connect := func(ctx context.Context) (socketPair, error) { return g.connect(ctx, url, options) }
	return js.Async(vm, connect, func(vm *js.VM, pair socketPair) goja.Value {
		return vm.NewLazyObject([]js.Export{
			{Name: "client", New: pair.client.object},
			{Name: "upstream", New: pair.upstream.object},
		})
	})
}

// socketClient returns a client whose requests all go to the gateway.
func (g *gateway) socketClient() *http.Client {
	dialer := func(secure bool) func(context.Context, string, string) (net.Conn, error) {
		return func(ctx context.Context, _, address string) (net.Conn, error) {
			return g.clientNet.Dial(ctx, address, secure)
		}
	}
	return &http.Client{
		Transport:     &http.Transport{DialContext: dialer(false), DialTLSContext: dialer(true)},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// connect opens a WebSocket, which lasts until ctx, that of the test, ends.
func (g *gateway) connect(ctx context.Context, url string, options *websocket.DialOptions) (socketPair, error) {
	// One handshake runs at a time, so the next one that reaches an upstream is this one.
	g.connecting.Lock()
	defer g.connecting.Unlock()

	accepted := make(chan *socketEnd, 1)
	accept := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		// Like a simple server, it takes the first subprotocol, and any origin.
		offered, _, _ := strings.Cut(r.Header.Get("Sec-WebSocket-Protocol"), ",")
		options := &websocket.AcceptOptions{Subprotocols: []string{offered}, InsecureSkipVerify: true}
		if conn, err := websocket.Accept(w, r, options); err == nil { // otherwise the client gets the error
			accepted <- newSocketEnd(ctx, conn)
		}
	})
	g.fakes.acceptSocket.Store(&accept)
	defer g.fakes.acceptSocket.Store(nil)

	conn, response, err := websocket.Dial(ctx, url, options) //nolint:bodyclose // Dial owns the body
	if response != nil && response.StatusCode != http.StatusSwitchingProtocols {
		return socketPair{}, fmt.Errorf("connect: the handshake got the status %d", response.StatusCode)
	}
	if err != nil {
		return socketPair{}, fmt.Errorf("connect: %w", err)
	}

	client := newSocketEnd(ctx, conn)
	select {
	case upstream := <-accepted:
		return socketPair{client: client, upstream: upstream}, nil
	case <-ctx.Done():
		return socketPair{}, context.Cause(ctx)
	}
}

// takeSocketHandler returns the handler for a handshake that connect waits for, or nil for any other request.
func (f *fakes) takeSocketHandler(r *http.Request) *http.HandlerFunc {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		return nil
	}
	return f.acceptSocket.Swap(nil)
}

// socketEnd is the client or the upstream of a WebSocket, as a test plays it.
type socketEnd struct {
	conn     *websocket.Conn
	messages chan socketMessage // closed after the last one
	closed   chan struct{}
	ending   websocket.CloseError // set before the channels are closed
}

type socketMessage struct {
	kind websocket.MessageType
	data []byte
}

func newSocketEnd(ctx context.Context, conn *websocket.Conn) *socketEnd {
	conn.SetReadLimit(-1)
	end := &socketEnd{conn: conn, messages: make(chan socketMessage, maxUnreceived), closed: make(chan struct{})}
	go end.readAll(ctx)
	return end
}

// readAll collects messages, and answers control frames, until the connection or the test ends.
func (e *socketEnd) readAll(ctx context.Context) {
	defer close(e.closed)
	defer close(e.messages)
	defer e.conn.CloseNow() //nolint:errcheck // it may be closed already

	e.ending.Code = websocket.StatusAbnormalClosure
	for {
		kind, data, err := e.conn.Read(ctx)
		if ending, ok := errors.AsType[websocket.CloseError](err); ok {
			e.ending = ending
		}
		if err != nil {
			return
		}

		select {
		case e.messages <- socketMessage{kind: kind, data: data}:
		case <-ctx.Done():
			return
		}
	}
}

// object returns the functions that gateway.js wraps.
func (e *socketEnd) object(vm *js.VM) goja.Value {
	return vm.NewLazyObject([]js.Export{
		native.Function("send", 1, e.jsSend),
		native.Function("receive", 0, e.jsReceive),
		native.Function("close", 2, e.jsClose),
		native.Function("closed", 0, e.jsClosed),
	})
}

// jsSend implements send(data).
func (e *socketEnd) jsSend(vm *js.VM, call goja.FunctionCall) goja.Value {
	data, ok := vm.BytesOf(call.Argument(0))
	if !ok {
		vm.ThrowType(
			"send: expected a string, an ArrayBuffer or a typed array, got %s",
			native.TypeName(call.Argument(0)),
		)
	}

	kind := websocket.MessageBinary
	if goja.IsString(call.Argument(0)) {
		kind = websocket.MessageText
	}

	// As in a browser, a message on a closed connection is lost without an error.
	ctx := vm.Context()
	vm.RunBlocking(func() { _ = e.conn.Write(ctx, kind, data) })
	return goja.Undefined()
}

// jsReceive implements receive().
func (e *socketEnd) jsReceive(vm *js.VM, _ goja.FunctionCall) goja.Value {
	receive := func(context.Context) (socketMessage, error) {
		message, ok := <-e.messages
		if !ok {
			return message, fmt.Errorf("receive: the connection was closed with %d %q", e.ending.Code, e.ending.Reason)
		}
		return message, nil
	}

	return js.Async(vm, receive, func(vm *js.VM, message socketMessage) goja.Value {
		if message.kind == websocket.MessageText {
			return vm.Runtime().ToValue(string(message.data))
		}
		return vm.ArrayBuffer(message.data)
	})
}

// jsClose implements close(code, reason).
func (e *socketEnd) jsClose(_ *js.VM, call goja.FunctionCall) goja.Value {
	code := websocket.StatusCode(call.Argument(0).ToInteger())
	go e.conn.Close(code, call.Argument(1).String()) //nolint:errcheck // closed() reports how the connection ends
	return goja.Undefined()
}

// jsClosed implements closed(), which returns a promise of the code and the reason.
func (e *socketEnd) jsClosed(vm *js.VM, _ goja.FunctionCall) goja.Value {
	wait := func(context.Context) (websocket.CloseError, error) {
		<-e.closed
		return e.ending, nil
	}

	return js.Async(vm, wait, func(vm *js.VM, ending websocket.CloseError) goja.Value {
		result := vm.Runtime().NewObject()
		native.Set(vm, result, "code", vm.Runtime().ToValue(int(ending.Code)))
		native.Set(vm, result, "reason", vm.Runtime().ToValue(ending.Reason))
		return result
	})
}
