package http1_test

import (
	"context"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// The body of an answer tells whether all of it is there already.
func TestArrived(t *testing.T) {
	tests := map[string]struct {
		answer string
		want   bool
	}{
		"whole":             {hi, true},
		"a part":            {"HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi", false},
		"without a length":  {"HTTP/1.1 200 OK\r\n\r\nhi", false},
		"in chunks":         {"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n", false},
		"longer than space": {"HTTP/1.1 200 OK\r\nContent-Length: 5000\r\n\r\n" + string(make([]byte, 5000)), false},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			rt := http1.New(
				settings(func(context.Context, string, string) (net.Conn, error) { return newScript(tt.answer), nil }),
				refused{t},
			)
			defer rt.Close()

			res, err := rt.RoundTrip(request(t, http.MethodGet, "http://up/", ""))
			if err != nil {
				t.Fatal(err)
			}
			defer res.Body.Close()
			body := res.Body.(interface{ Arrived() bool })
			if got := body.Arrived(); got != tt.want {
				t.Errorf("Arrived before reading the body = %t, want %t", got, tt.want)
			}

			if _, err := io.Copy(io.Discard, res.Body); err != nil {
				return // the body is incomplete
			}
			if tt.want && !body.Arrived() {
				t.Error("Arrived after reading the whole body = false, want true")
			}
		})
	}
}
