package http1_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

const hi = "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi"

// received is what an upstream got, in order.
type received struct {
	mu   sync.Mutex
	list []string
}

// next reads a request from a connection and notes it.
func (r *received) next(from *bufio.Reader) bool {
	req, err := http.ReadRequest(from)
	if err != nil {
		return false
	}
	body, err := io.ReadAll(req.Body)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.list = append(r.list, strings.TrimSpace(req.Method+" "+string(body)))
	return err == nil
}

// A request that an upstream has read, on a kept connection that it closes then, is sent again only if nothing can
// happen twice by that.
func TestOnlySafeRequestsAreResent(t *testing.T) {
	tests := map[string]struct {
		method string
		body   string
		header http.Header
		want   []string
		fails  bool
	}{
		"GET":     {method: "GET", want: []string{"GET", "GET"}},
		"HEAD":    {method: "HEAD", want: []string{"HEAD", "HEAD"}},
		"OPTIONS": {method: "OPTIONS", want: []string{"OPTIONS", "OPTIONS"}},
		"POST":    {method: "POST", want: []string{"POST"}, fails: true},
		"POST with a key": {
			method: "POST", header: http.Header{"Idempotency-Key": {"1"}}, want: []string{"POST"}, fails: true,
		},
		"PUT":               {method: "PUT", want: []string{"PUT"}, fails: true},
		"POST with content": {method: "POST", body: "a", want: []string{"POST a"}, fails: true},
		"POST with content and a key": {
			method: "POST",
			body:   "a",
			header: http.Header{"Idempotency-Key": {"1"}},
			want:   []string{"POST a"},
			fails:  true,
		},
		"PATCH":  {method: "PATCH", want: []string{"PATCH"}, fails: true},
		"DELETE": {method: "DELETE", want: []string{"DELETE"}, fails: true},
		"DELETE, its key has two names": {
			method: "DELETE", header: http.Header{"X-Idempotency-Key": {"1"}}, want: []string{"DELETE"}, fails: true,
		},
	}

	for name, tt := range tests {
		for scheme, listen := range upstreams {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				t.Parallel()
				var got received
				url := listen(t, func(c net.Conn) {
					from := bufio.NewReader(c)
					if got.next(from) {
						_, _ = io.WriteString(c, hi)
					}
					got.next(from)
				})

				rt := newTransport(t, nil)
				if _, err := fetchBody(rt, request(t, "GET", url, "")); err != nil {
					t.Fatal(err)
				}
				req := request(t, tt.method, url, tt.body)
				bufferBody(t, req)
				maps.Copy(req.Header, tt.header)
				if _, err := fetchBody(rt, req); (err != nil) != tt.fails {
					t.Errorf("%s on a connection that closes = %v, want an error: %t", tt.method, err, tt.fails)
				}

				got.mu.Lock()
				defer got.mu.Unlock()
				if diff := cmp.Diff(append([]string{"GET"}, tt.want...), got.list); diff != "" {
					t.Errorf("requests that the upstream read (-want +got):\n%s", diff)
				}
			})
		}
	}
}

func request(t testing.TB, method, url, body string) *http.Request {
	t.Helper()
	var content io.Reader
	if body != "" {
		content = io.MultiReader(strings.NewReader(body)) // which nobody can read again
	}
	req, err := http.NewRequestWithContext(t.Context(), method, url, content)
	if err != nil {
		t.Fatal(err)
	}
	req.ContentLength = int64(len(body))
	return req
}

// What happens to a kept connection shows before the next request goes there, also one that must not be repeated.
func TestIdleConnections(t *testing.T) {
	tests := map[string]struct {
		then   string // what the upstream sends after its answer, unasked
		at     bool   // at once, with the answer
		closes bool
		dials  int
	}{
		"nothing happens":                      {dials: 1},
		"the upstream closes":                  {closes: true, dials: 3},
		"the upstream goes on with the answer": {then: "and more", at: true, dials: 3},
		"the upstream sends another answer": {
			then: "HTTP/1.1 200 OK\r\nContent-Length: 4\r\n\r\nevil", dials: 3,
		},
		"the upstream says that it waited in vain": {
			then: "HTTP/1.1 408 Request Timeout\r\nConnection: close\r\n\r\n", closes: true, dials: 3,
		},
	}

	for name, tt := range tests {
		for scheme, listen := range upstreams {
			t.Run(name+"/"+scheme, func(t *testing.T) {
				t.Parallel()
				dials, done := 0, make(chan struct{})
				url := listen(t, func(c net.Conn) {
					var got received
					for from := bufio.NewReader(c); got.next(from); {
						if tt.at {
							_, _ = io.WriteString(c, hi+tt.then)
						} else {
							_, _ = io.WriteString(c, hi)
							<-done // the client has read it
							_, _ = io.WriteString(c, tt.then)
						}
						if tt.closes {
							_ = c.Close()
						}
						done <- struct{}{}
					}
				})

				rt := newTransport(t, func(s *http.Transport) {
					dial := s.DialContext
					s.DialContext = func(ctx context.Context, network, addr string) (net.Conn, error) {
						dials++
						return dial(ctx, network, addr)
					}
				})

				for range 3 {
					got, err := fetchBody(rt, request(t, "POST", url, ""))
					if err != nil || got != "hi" {
						t.Errorf("POST = %q, %v; want hi", got, err)
					}
					if !tt.at {
						done <- struct{}{}
					}
					<-done
				}
				if dials != tt.dials {
					t.Errorf("%d connections, want %d", dials, tt.dials)
				}
			})
		}
	}
}

// Connections that nobody uses are closed after a while, when there are too many, and at the end.
func TestUnusedConnectionsAreClosed(t *testing.T) {
	closed := make(chan struct{}, 2)
	url := upstream(t, func(c net.Conn) {
		var got received
		for from := bufio.NewReader(c); got.next(from); {
			_, _ = io.WriteString(c, hi)
		}
		closed <- struct{}{}
	})

	wantClosed := func(t *testing.T) {
		t.Helper()
		select {
		case <-closed:
		case <-time.After(time.Minute):
			t.Fatal("the idle connection is still open")
		}
	}

	t.Run("by a timer", func(t *testing.T) {
		rt := newTransport(t, func(s *http.Transport) { s.IdleConnTimeout = time.Millisecond })
		if _, err := fetchBody(rt, request(t, "GET", url, "")); err != nil {
			t.Fatal(err)
		}
		wantClosed(t)
	})

	t.Run("when there are enough", func(t *testing.T) {
		rt := newTransport(t, func(s *http.Transport) { s.MaxIdleConnsPerHost = 1 })
		var open []io.ReadCloser
		for range 2 {
			res, err := rt.RoundTrip(request(t, "GET", url, ""))
			if err != nil {
				t.Fatal(err)
			}
			open = append(open, res.Body)
		}

		for _, body := range open {
			_, _ = io.ReadAll(body)
		}
		wantClosed(t)
		rt.Close()
		wantClosed(t)
	})

	t.Run("after Close", func(t *testing.T) {
		rt := newTransport(t, nil)
		rt.Close()
		if _, err := fetchBody(rt, request(t, "GET", url, "")); err != nil {
			t.Fatal(err)
		}
		wantClosed(t)
	})
}

// An upstream is told when nobody waits for its answer any more.
func TestAbandonedRequestClosesConnection(t *testing.T) {
	begun, closed := make(chan struct{}), make(chan struct{})
	serve := func(answer string) func(net.Conn) {
		return func(c net.Conn) {
			var got received
			got.next(bufio.NewReader(c))
			_, _ = io.WriteString(c, answer)
			begun <- struct{}{}
			_, _ = io.ReadAll(c)
			closed <- struct{}{}
		}
	}

	t.Run("while it waits for the answer", func(t *testing.T) {
		ctx, cancel := context.WithCancelCause(t.Context())
		gone := errors.New("gone")
		go func() { <-begun; cancel(gone) }()
		_, err := fetchBody(newTransport(t, nil), request(t, "GET", upstream(t, serve("")), "").WithContext(ctx))
		if err != gone { //nolint:errorlint // itself, as from net/http
			t.Errorf("GET canceled before the response = %v, want the cause %q itself", err, gone)
		}
		<-closed
	})

	t.Run("while it reads the answer", func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		go func() { <-begun; cancel() }()
		got, err := fetchBody(
			newTransport(t, nil),
			request(
				t, "GET", upstream(t, serve("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi")), "",
			).WithContext(ctx),
		)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("GET canceled during the response = %v, want context.Canceled", err)
		}
		if got != "hi" && got != "" {
			t.Errorf("the canceled GET read %q, want hi or nothing", got)
		}

		<-closed
	})

	t.Run("when it closes the answer", func(t *testing.T) {
		res, err := newTransport(t, nil).RoundTrip(request(
			t, "GET", upstream(t, serve("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi")), "",
		))
		if err != nil {
			t.Fatal(err)
		}

		<-begun
		_ = res.Body.Close()
		if _, err := res.Body.Read(make([]byte, 1)); err == nil {
			t.Error("reading a closed response body succeeded, want an error")
		}

		<-closed
	})

	t.Run("when the header is late", func(t *testing.T) {
		rt := newTransport(t, func(s *http.Transport) { s.ResponseHeaderTimeout = time.Millisecond })
		go func() { <-begun }()
		_, err := fetchBody(rt, request(t, "GET", upstream(t, serve("")), ""))
		ne, ok := errors.AsType[net.Error](err)
		if !ok || !ne.Timeout() {
			t.Errorf("GET with a late header = %v, want a net.Error that is a timeout", err)
		}
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("GET with a late header = %v, want context.DeadlineExceeded", err)
		}

		<-closed
	})
}

// Who follows a request hears when there is a connection, before anything is sent over it.
func TestTrace(t *testing.T) {
	url := upstream(t, func(c net.Conn) {
		var got received
		for from := bufio.NewReader(c); got.next(from); {
			_, _ = io.WriteString(c, hi)
		}
	})

	rt := newTransport(t, nil)
	var got []string
	ctx := httptrace.WithClientTrace(t.Context(), &httptrace.ClientTrace{
		GotConn: func(i httptrace.GotConnInfo) {
			got = append(got, map[bool]string{false: "new", true: "kept"}[i.Reused])
		},
		WroteHeaders:         func() { got = append(got, "sent") },
		GotFirstResponseByte: func() { got = append(got, "answered") },
	})

	for range 2 {
		if _, err := fetchBody(rt, request(t, "GET", url, "").WithContext(ctx)); err != nil {
			t.Fatal(err)
		}
	}

	if diff := cmp.Diff([]string{"new", "sent", "answered", "kept", "sent", "answered"}, got); diff != "" {
		t.Errorf("trace of two requests (-want +got):\n%s", diff)
	}
}
