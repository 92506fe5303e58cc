package http1_test

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/http1/http1test"
)

// Wherever an upstream fails, the caller gets the same result as from net/http in a reverse proxy, where bodies have no
// GetBody, and the upstream sees the request no more often.
func TestFailingUpstream(t *testing.T) {
	type body struct {
		size     int
		inMemory bool
	}

	for _, method := range []string{"GET", "HEAD", "OPTIONS", "POST", "PUT", "PATCH", "DELETE"} {
		bodies, keys := []body{{}, {5, true}}, []string{"", "X-Idempotency-Key"}
		if method == http.MethodPost {
			bodies, keys = append(bodies, body{5, false}, body{100_000, true}), append(keys, "Idempotency-Key")
		}

		for _, b := range bodies {
			for _, key := range keys {
				t.Run(fmt.Sprint(method, b, key), func(t *testing.T) {
					t.Parallel()
					prepare := func(inMemory bool) func(url string) *http.Request {
						return func(url string) *http.Request {
							req := request(t, method, url, strings.Repeat("x", b.size))
							if inMemory {
								bufferBody(t, req)
							}
							if key != "" {
								req.Header.Set(key, "7")
							}
							return req
						}
					}

					for _, f := range http1test.Failures(b.size > 0) {
						s := settings(new(net.Dialer).DialContext)
						reference := failWith(t, f, s, prepare(false))
						got := failWith(t, f, newTransport(t, nil), prepare(b.inMemory))
						if got.Response != reference.Response {
							t.Errorf("%s: got %+v, want the same response as with net/http, %+v", f, got, reference)
						}
						if got.Attempts > reference.Attempts {
							t.Errorf("%s: %d attempts, want at most net/http's %d", f, got.Attempts, reference.Attempts)
						}
						if want := f.Attempts(method, b.size > 0); got.Attempts != want {
							t.Errorf("%s: the upstream saw %d attempts, want %d", f, got.Attempts, want)
						}
					}
				})
			}
		}
	}
}

// A body in memory is not resent either if the request is left to net/http.
func TestFallbackDoesNotResendBody(t *testing.T) {
	for method, key := range map[string]string{
		"POST": "Idempotency-Key", "PUT": "X-Idempotency-Key", "GET": "X-Other",
	} {
		s := settings(new(net.Dialer).DialContext)
		s.MaxIdleConns = 100 // leaves all requests to net/http
		got := failWith(t, http1test.Failure{
			Point: http1test.AfterRequest, Idle: 3,
		}, http1.New(s, s), func(url string) *http.Request {
			req := request(t, method, url, "pay")
			bufferBody(t, req)
			req.Header.Set(key, "7")
			return req
		})
		if got.Attempts != 1 {
			t.Errorf("%s: got %+v", method, got)
		}
	}
}

func failWith(
	t *testing.T, f http1test.Failure, rt http.RoundTripper, prepare func(url string) *http.Request,
) http1test.Result {
	t.Helper()
	var url string
	result, err := f.Run(func(addr string) { url = "http://" + addr }, func() error {
		_, err := fetchBody(rt, request(t, "GET", url, ""))
		return err
	}, func() string {
		res, err := rt.RoundTrip(prepare(url))
		if err != nil {
			return "error"
		}
		return http1test.Outcome(res)
	})
	if err != nil {
		t.Fatalf("%s: %v", f, err)
	}

	return result
}
