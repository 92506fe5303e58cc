package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gobwas/ws"
	"github.com/klauspost/compress/zstd"
)

// sleep stands for a slow peer. It returns early when ctx is done.
func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// jsonList returns a list of about size bytes, whose items have a text of the given length.
func jsonList(size, textLength int) []byte {
	text := strings.Repeat("x", textLength)
	list := []byte("[")
	for i := 0; len(list) < size; i++ {
		list = fmt.Appendf(list, `{"id":%d,"price":9.5,"text":%q},`, i, text)
	}
	list[len(list)-1] = ']'
	return list
}

// startBulkUpstream starts an upstream for large bodies, and returns its URL. /text/SIZE responds with a JSON list of
// long texts, and /records/SIZE with one of many small objects. Both can be cached, whatever follows in the path.
func startBulkUpstream(t testing.TB) string {
	t.Helper()
	var lists sync.Map
	list := func(textLength int) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			size, _ := strconv.Atoi(r.PathValue("size"))
			build := sync.OnceValue(func() []byte { return jsonList(size, min(textLength, size)) })
			stored, _ := lists.LoadOrStore([2]int{size, textLength}, build)
			body := stored.(func() []byte)()

			w.Header().Set("Content-Type", "application/json")
			w.Header().Set("Content-Length", strconv.Itoa(len(body)))
			w.Header().Set("Cache-Control", "max-age=600")
			w.Write(body)
		}
	}

	mux := http.NewServeMux()
	for name, textLength := range map[string]int{"text": 4000, "records": 40} {
		mux.Handle("/"+name+"/{size}", list(textLength))
		mux.Handle("/"+name+"/{size}/", list(textLength))
	}
	mux.HandleFunc("/feed", serveFeed)
	mux.Handle("/hang", respondAfter(time.Hour))
	mux.Handle("/quick", respondAfter(0))
	mux.Handle("/", respondAfter(3*time.Second))

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections)
	return server.URL
}

// respondAfter returns a handler that reads the body, and responds like an LLM provider after a delay.
func respondAfter(delay time.Duration) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		sleep(r.Context(), delay)
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"usage":{"prompt_tokens":1,"completion_tokens":1}}`)
	}
}

func webSocketHandshake() http.Header {
	return http.Header{
		"Connection":            {"Upgrade"},
		"Upgrade":               {"websocket"},
		"Sec-Websocket-Version": {"13"},
		"Sec-Websocket-Key":     {"c2l4dGVlbiBieXRlcyBvaw=="},
	}
}

// serveFeed accepts a WebSocket, and sends JSON messages of 60 KB for as long as it can.
func serveFeed(w http.ResponseWriter, r *http.Request) {
	conn, _, _, err := ws.UpgradeHTTP(r, w)
	if err != nil {
		return
	}
	defer conn.Close()

	conn.(*net.TCPConn).SetWriteBuffer(32 << 10)
	frame := ws.MustCompileFrame(ws.NewTextFrame(jsonList(6e4, 4000)))
	for err == nil {
		_, err = conn.Write(frame)
	}
}

// startHTTP2Upstream starts an upstream without TLS, and returns its URL.
func startHTTP2Upstream(t testing.TB, handler http.HandlerFunc) string {
	server := httptest.NewUnstartedServer(handler)
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections)
	return "h2c://" + server.Listener.Addr().String()
}

func serveEndlessly(w http.ResponseWriter, _ *http.Request) {
	chunk := make([]byte, 32<<10)
	for err := error(nil); err == nil; {
		_, err = w.Write(chunk)
	}
}

// zstdOf compresses data as a stream, whose frame declares a window of 2 MiB instead of its size.
func zstdOf(data []byte) []byte {
	var out bytes.Buffer
	encoder, _ := zstd.NewWriter(&out, zstd.WithWindowSize(2<<20)) // the option is valid
	encoder.Write(data[:1])
	encoder.Flush()
	encoder.Write(data[1:])
	encoder.Close()
	return out.Bytes()
}

// pacedReader is the body of a client that sends 500 KB in a second.
type pacedReader struct {
	ctx  context.Context
	body io.Reader
}

func (r pacedReader) Read(p []byte) (int, error) {
	sleep(r.ctx, 20*time.Millisecond)
	return r.body.Read(p[:min(len(p), 10_000)])
}

// newSlowableClient returns a client whose kernel buffers little, so that what it does not read stays in the gateway.
func newSlowableClient(t testing.TB) *http.Client {
	transport := &http.Transport{
		MaxIdleConnsPerHost: 1000,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := new(net.Dialer).DialContext(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return conn, conn.(*net.TCPConn).SetReadBuffer(256 << 10)
		},
	}
	t.Cleanup(transport.CloseIdleConnections)
	return &http.Client{Transport: transport}
}

// bulkRequest is a request of a load.
type bulkRequest struct {
	path     string
	header   http.Header
	body     []byte // JSON to post, or nil for GET
	isPaced  bool   // whether the client sends the body slowly
	omitsEnd bool   // whether the client never sends the last byte
	stalls   bool   // whether the client never reads a successful response
}

// send returns the status of the response, or 0 if there is none or it is incomplete.
func (b bulkRequest) send(ctx context.Context, client *http.Client, site string) int {
	method := http.MethodGet
	if b.body != nil {
		method = http.MethodPost
	}
	req, err := http.NewRequestWithContext(ctx, method, site+b.path, bytes.NewReader(b.body))
	if err != nil {
		return 0
	}
	req.Header.Set("Content-Type", "application/json")
	maps.Copy(req.Header, b.header)
	if b.isPaced {
		req.Body = io.NopCloser(pacedReader{ctx, req.Body})
	}
	if b.omitsEnd {
		req.Body = io.NopCloser(io.MultiReader(io.LimitReader(req.Body, req.ContentLength-1), unendingReader{ctx}))
	}

	res, err := client.Do(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()

	if b.stalls && res.StatusCode <= http.StatusOK { // or a WebSocket
		<-ctx.Done()
		return res.StatusCode
	}
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return 0
	}
	return res.StatusCode
}
