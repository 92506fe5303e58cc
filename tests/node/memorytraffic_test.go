package node

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"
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
	respondAfter := func(delay time.Duration) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			io.Copy(io.Discard, r.Body)
			sleep(r.Context(), delay)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"usage":{"prompt_tokens":1,"completion_tokens":1}}`)
		}
	}

	mux := http.NewServeMux()
	for name, textLength := range map[string]int{"text": 4000, "records": 40} {
		mux.Handle("/"+name+"/{size}", list(textLength))
		mux.Handle("/"+name+"/{size}/", list(textLength))
	}
	mux.Handle("/hang", respondAfter(time.Hour))
	mux.Handle("/quick", respondAfter(0))
	mux.Handle("/", respondAfter(3*time.Second))

	server := httptest.NewServer(mux)
	t.Cleanup(server.Close)
	t.Cleanup(server.CloseClientConnections)
	return server.URL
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
	path   string
	body   []byte // JSON to post, or nil for GET
	stalls bool   // whether the client never reads a successful response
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

	res, err := client.Do(req)
	if err != nil {
		return 0
	}
	defer res.Body.Close()

	if b.stalls && res.StatusCode == http.StatusOK {
		<-ctx.Done()
		return res.StatusCode
	}
	if _, err := io.Copy(io.Discard, res.Body); err != nil {
		return 0
	}
	return res.StatusCode
}
