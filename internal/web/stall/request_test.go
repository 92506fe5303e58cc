package stall

import (
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// slowClient reads 64 KiB in a second.
type slowClient struct{ http.ResponseWriter }

func (slowClient) Write(p []byte) (int, error) {
	time.Sleep(time.Duration(len(p)) * time.Second / (64 << 10))
	return len(p), nil
}

func TestStallOfRequest(t *testing.T) {
	const elapsed = 10*time.Second + time.Millisecond
	idle := func(http.ResponseWriter, *http.Request) {}
	read := func(_ http.ResponseWriter, r *http.Request) { io.Copy(io.Discard, r.Body) }
	write := func(w http.ResponseWriter, _ *http.Request) { w.Write(make([]byte, 1<<20)) }

	tests := map[string]struct {
		length int64
		serve  http.HandlerFunc
		want   time.Duration
	}{
		"long poll":            {serve: idle},
		"long poll of HTTP/3":  {length: -1, serve: idle},
		"quiet stream":         {length: -1, serve: read},
		"small, unread upload": {length: 100, serve: idle},
		"large, unread upload": {length: 1 << 20, serve: idle, want: elapsed},
		"unfinished upload":    {length: 100, serve: read, want: elapsed},
		"slow download":        {serve: write, want: time.Millisecond},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			body, client := io.Pipe()
			r := httptest.NewRequest(http.MethodPost, "/", body)
			r.ProtoMajor = 2
			r.ContentLength = test.length

			w := WatchRequest(new(memory.Signal), slowClient{httptest.NewRecorder()}, r)
			served := make(chan struct{})
			go func() {
				defer close(served)
				test.serve(w, r)
			}()

			time.Sleep(elapsed)
			if got := w.client.Stall(); got != test.want {
				t.Errorf("%s: got a stall of %v, want %v", name, got, test.want)
			}
			client.Close()
			<-served
		})
	}
}
