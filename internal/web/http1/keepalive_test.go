package http1_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

// These transports have no idle timeout of their own, so only the response can make them close a connection.
func TestKeepAliveTimeout(t *testing.T) {
	for name, tt := range map[string]struct {
		length int64 // net/http sends the requests without one
		ending string
	}{
		"own connection":       {1, "2\r\n\r\nok"},
		"net/http":             {-1, "2\r\n\r\nok"},
		"net/http, empty body": {-1, "0\r\n\r\n"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			closed := make(chan struct{})
			url := upstream(t, func(c net.Conn) {
				for r := bufio.NewReader(c); ; {
					req, err := http.ReadRequest(r)
					if err != nil {
						close(closed)
						return
					}
					io.Copy(io.Discard, req.Body)
					io.WriteString(c, "HTTP/1.1 200 OK\r\nKeep-Alive: max=9, timeout=1\r\nContent-Length: "+tt.ending)
				}
			})

			s := settings(new(net.Dialer).DialContext)
			rt := http1.New(s, s)
			defer rt.Close()
			req, _ := http.NewRequest(http.MethodPost, url, strings.NewReader("a"))
			req.ContentLength = tt.length
			res, err := rt.Send(req, new(http1.Attempt))
			if err != nil {
				t.Fatal(err)
			}

			io.Copy(io.Discard, res.Body)
			res.Body.Close()
			select {
			case <-closed:
			case <-time.After(time.Minute):
				t.Error("the connection stays open")
			}
		})
	}
}
