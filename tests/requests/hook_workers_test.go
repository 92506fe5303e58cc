package requests

import (
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"time"

	"github.com/coder/websocket"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

// workerClient talks to one handler of a Worker, which has an upstream of its own.
type workerClient struct {
	*http.Client
	ctx     context.Context
	url     string
	reports chan string   // what the upstream has been told
	release chan struct{} // ends the upstream's first response to /held
}

// workerCase is an exchange with some handlers of testdata/workers/plain.js, and its result.
type workerCase struct {
	name, handlers string
	run            func(*workerClient) string
	want           string
	workerd        string // the result there, if it differs; docs/workers.md lists these
}

const emptyKeySet = `{"keys":[]}`

var workerCases = []workerCase{
	{
		name:     "sizes",
		handlers: "echo upper text proxy proxyUpper proxyClone proxyLogged",
		run:      (*workerClient).echoBodySizes,
		want:     "whole",
	},
	{
		name:     "duplex",
		handlers: "echo upper proxy proxyUpper proxyClone proxyLogged",
		run:      (*workerClient).duplex,
		want:     "200 first,second",
	},
	{
		name:     "length",
		handlers: "clone cloned cloneBody",
		run:      func(c *workerClient) string { return c.post(strings.NewReader("hello")) },
		want:     "200 5",
	},
	{
		name:     "length",
		handlers: "cloneResponse",
		run:      func(c *workerClient) string { return c.header("Content-Length") },
		want:     "100000",
	},
	{
		name:     "upload",
		handlers: "background later",
		run:      (*workerClient).uploadInBackground,
		want:     "whole",
		workerd:  "rejected",
	},
	{
		name:     "upload after the response",
		handlers: "later",
		run:      (*workerClient).afterResponse,
		want:     "first,second",
		workerd:  "rejected",
	},
	{name: "broken upload", handlers: "read", run: (*workerClient).brokenUpload, want: "rejected"},
	{
		name:     "broken download",
		handlers: "truncated",
		run:      func(c *workerClient) string { return strings.Replace(c.get(), "500 ", "broken", 1) },
		want:     "broken",
	},
	{name: "coding", handlers: "gzipString gzipManual gzipFetched", run: (*workerClient).get, want: "200 hello"},
	{name: "coding", handlers: "gzipStream gzipChanged", run: (*workerClient).get, want: "200 HELLO"},
	{name: "coding", handlers: "gzipAdded", run: (*workerClient).get, want: "200 0"},
	{
		name:     "coding",
		handlers: "gzipTwice",
		run:      func(c *workerClient) string { return fmt.Sprintf("%.6s", c.get()) },
		want:     "200 he",
		workerd:  "200 \x1f\x8b",
	},
	{
		name:     "coding",
		handlers: "brotli",
		run:      func(c *workerClient) string { return c.header("Content-Encoding") },
		workerd:  "br",
	},
	{name: "WebSocket", handlers: "socket socketCopied", run: (*workerClient).talkWebSocket, want: "[one two] <nil>"},
	{name: "broken download", handlers: "failsAtOnce", run: (*workerClient).get, want: "500 ", workerd: "broken"},
	{
		name:     "redirect",
		handlers: "redirected",
		run:      func(c *workerClient) string { return c.post(strings.NewReader("hello")) },
		want:     "200 resolved",
		workerd:  "200 rejected",
	},
	{
		name:     "hang-up",
		handlers: "events",
		run:      func(c *workerClient) string { c.header("Date"); return c.awaitReport() },
		want:     "canceled",
	},
	{name: "hang-up", handlers: "token", run: (*workerClient).afterHangUp, want: "200 " + emptyKeySet},
}

// TestWorkers runs the cases that TestWorkerd compares with workerd.
func TestWorkers(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	fixture.InBothForms(t, testWorkers)
}

func testWorkers(t *testing.T) {
	t.Parallel()
	g := startWorkerGateway(t)
	for _, tt := range workerCases {
		for handler := range strings.FieldsSeq(tt.handlers) {
			for _, version := range []int{1, 2} {
				if version == 2 && tt.name == "WebSocket" { // its client speaks only HTTP/1.1
					continue
				}
				t.Run(fmt.Sprintf("%s/%s/HTTP%d", tt.name, handler, version), func(t *testing.T) {
					if got := tt.run(newWorkerClient(t, g.Site+"/plain/"+handler, version == 2)); got != tt.want {
						t.Errorf("got %q, want %q", got, tt.want)
					}
				})
			}
		}
	}

	t.Run("WebSocket/shared", func(t *testing.T) {
		c := newWorkerClient(t, g.Site+"/plain/socketShared", false)
		if first, second := c.get(), c.get(); first != "200 sent" || second != first {
			t.Errorf(`two requests that share a WebSocket = %q, then %q; want "200 sent" twice`, first, second)
		}
	})

	t.Run("WebSocket/service", func(t *testing.T) {
		for kind, route := range fixture.BodyRoutes {
			c := newWorkerClient(t, g.Site+"/"+kind+"/socket", false)
			_, upstream, _ := strings.Cut(c.url, "?up=")
			g.Service(kind, fields{"proxy": route.Proxy}, upstream)
			g.Route(
				kind, "",
				`import { service } from "dgate"; export default { fetch: (request) => service("`+kind+
					`").fetch("/socket", request) }`,
				nil,
			)

			if got := c.talkWebSocket(); got != "[one two] <nil>" {
				t.Errorf("echo over a WebSocket to the service %s = %s, want [one two] and no error", kind, got)
			}
		}
	})
}

func startWorkerGateway(t *testing.T) *fixture.Gateway {
	t.Helper()
	code, err := os.ReadFile("testdata/workers/plain.js")
	if err != nil {
		t.Fatal(err)
	}

	g := fixture.Start(
		t,
		strings.NewReplacer(
			"grace_period", "servers {\n\t\tprotocols h1 h2c\n\t}\n\tgrace_period", "cpu 1s",
			"cpu 1m\n\t\t\ttimeout 2m",
		).Replace(harness.DefaultCaddyfile),
	)

	g.Route("plain", "", string(code), nil)
	return g
}

func newWorkerClient(t *testing.T, url string, http2 bool) *workerClient {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute)
	c := &workerClient{
		Client: fixture.NewClient(t, http2), ctx: ctx, reports: make(chan string, 4), release: make(chan struct{}),
	}

	c.Timeout = 0
	upstream := httptest.NewServer(c.upstream())
	t.Cleanup(func() {
		cancel()
		upstream.CloseClientConnections()
		upstream.Close()
	})

	c.url = url + "?up=" + upstream.URL
	return c
}

func (c *workerClient) upstream() http.HandlerFunc {
	var held atomic.Bool
	return func(w http.ResponseWriter, r *http.Request) {
		control := http.NewResponseController(w)
		switch r.URL.Path {
		case "/echo":
			control.EnableFullDuplex()
			w.Header().Set("Connection", "close")
			for buf := make([]byte, 32<<10); ; {
				n, err := r.Body.Read(buf)
				w.Write(buf[:n])
				control.Flush()
				if err != nil {
					return
				}
			}

		case "/length":
			io.Copy(io.Discard, r.Body)
			fmt.Fprint(w, r.ContentLength)
		case "/large", "/truncated":
			w.Header().Set("Content-Length", "100000")
			io.Copy(w, harness.Zeros(map[string]int64{"/large": 100_000, "/truncated": 50_000}[r.URL.Path]))

		case "/redirect":
			http.Redirect(w, r, "/length", http.StatusTemporaryRedirect)
		case "/report":
			body, _ := io.ReadAll(r.Body)
			c.reports <- string(body)

		case "/gzip":
			w.Header().Set("Content-Encoding", "gzip")
			z := gzip.NewWriter(w)
			fmt.Fprint(z, "hello")
			z.Close()

		case "/held":
			if !held.Swap(true) {
				c.reports <- "held"
				select {
				case <-c.release:
				case <-c.ctx.Done():
				}
			}
			fmt.Fprint(w, emptyKeySet)

		case "/socket":
			if conn, err := websocket.Accept(w, r, nil); err == nil {
				stream := websocket.NetConn(c.ctx, conn, websocket.MessageText)
				io.Copy(stream, stream)
				stream.Close()
			}

		case "/chat/completions":
			w.Header().Set("Content-Type", "text/event-stream")
			fmt.Fprint(
				w,
				strings.Repeat(`data: {"choices":[{"delta":{"content":"word "}}]}`+"\n\n", 300),
				`data: {"choices":[{"delta":{},"finish_reason":"stop"}]}`+"\n\n",
			)
		}
	}
}

func (c *workerClient) send(ctx context.Context, body io.Reader) (*http.Response, error) {
	req, _ := http.NewRequestWithContext(ctx, http.MethodPost, c.url, body)
	return c.Do(req)
}

// post returns the status and the decoded body of the response, or "broken".
func (c *workerClient) post(body io.Reader) string {
	res, err := c.send(c.ctx, body)
	if err != nil {
		return "broken"
	}
	defer res.Body.Close()
	data, err := io.ReadAll(res.Body)
	if err != nil {
		return "broken"
	}
	return fmt.Sprint(res.StatusCode, " ", string(data))
}

func (c *workerClient) get() string { return c.post(nil) }

func (c *workerClient) header(name string) string {
	res, err := c.send(c.ctx, nil)
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	return res.Header.Get(name)
}

func (c *workerClient) awaitReport() string {
	select {
	case report := <-c.reports:
		return report
	case <-c.ctx.Done():
		return "no report"
	}
}

func (c *workerClient) talkWebSocket() string { return fmt.Sprint(harness.Talk(c.url, "one", "two")) }

// numberedRows returns text in which a gap shows, and which has no letters.
func numberedRows(size int) string {
	var b strings.Builder
	for i := size; b.Len() < size; i++ {
		fmt.Fprintf(&b, "%063d\n", i)
	}
	return b.String()
}

// echoBodySizes sends bodies concurrently, with and without a length, and expects each of them back.
func (c *workerClient) echoBodySizes() string {
	var wg sync.WaitGroup
	sizes := []int{1, 10 << 10, 100 << 10, 1 << 20}
	results := make([]string, 2*len(sizes))
	for i := range results {
		wg.Go(func() {
			text := numberedRows(sizes[i/2] + i)
			body := io.Reader(strings.NewReader(text))
			if i%2 == 1 {
				body = iotest.HalfReader(body)
			}
			results[i] = "whole"
			if got := c.post(body); got != "200 "+text {
				results[i] = fmt.Sprintf("%.6s: %d of %d bytes", got, len(got)-4, len(text))
			}
		})
	}

	wg.Wait()
	return strings.Join(slices.Compact(results), "; ")
}

// beginUpload sends the first part of a body, and returns the response and a function that sends the second.
func (c *workerClient) beginUpload() (res *http.Response, finish func(), err error) {
	r, w := io.Pipe()
	context.AfterFunc(c.ctx, func() { w.CloseWithError(c.ctx.Err()) })
	res, err = c.send(c.ctx, io.MultiReader(strings.NewReader("first,"), r))
	return res, func() { io.WriteString(w, "second"); w.Close() }, err
}

// duplex is the slowest client: it continues its upload only when the first part has come back.
func (c *workerClient) duplex() string {
	res, finish, err := c.beginUpload()
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()

	first := make([]byte, len("first,"))
	io.ReadFull(res.Body, first)
	finish()
	rest, err := io.ReadAll(res.Body)
	if err != nil {
		return err.Error()
	}

	return strings.ToLower(fmt.Sprintf("%d %s%s", res.StatusCode, first, rest))
}

func (c *workerClient) afterResponse() string {
	res, finish, err := c.beginUpload()
	if err != nil {
		return err.Error()
	}
	defer res.Body.Close()
	go finish()
	return c.awaitReport()
}

func (c *workerClient) uploadInBackground() string {
	text := numberedRows(1 << 20)
	c.post(strings.NewReader(text))
	return fmt.Sprintf("%.20s", strings.Replace(c.awaitReport(), text, "whole", 1))
}

// brokenUpload hangs up in the middle of a body.
func (c *workerClient) brokenUpload() string {
	r, w := io.Pipe()
	go c.post(io.MultiReader(strings.NewReader("first,"), r))
	c.awaitReport() // the Worker has started
	w.CloseWithError(io.ErrClosedPipe)
	return c.awaitReport()
}

// afterHangUp hangs up while the Worker waits for its upstream, and returns what the next clients get.
func (c *workerClient) afterHangUp() string {
	ctx, hangUp := context.WithCancel(c.ctx)
	go func() {
		c.awaitReport()
		hangUp()
	}()
	c.send(ctx, nil)
	close(c.release)
	return strings.Join(slices.Compact([]string{c.get(), c.get(), c.get()}), "; ")
}
