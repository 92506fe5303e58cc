package http1

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
	"time"
)

// minuteConn limits each read to a minute, as Caddy's read_timeout does.
type minuteConn struct{ net.Conn }

func (c minuteConn) Read(p []byte) (int, error) {
	_ = c.SetReadDeadline(time.Now().Add(time.Minute))
	return c.Conn.Read(p)
}

func TestReadTimeoutExcludesIdleTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		near, far := net.Pipe()
		go func() {
			for requests := bufio.NewReader(far); ; {
				if _, err := http.ReadRequest(requests); err != nil {
					return
				}
				<-time.After(40 * time.Second)
				_, _ = io.WriteString(far, "HTTP/1.1 204 No Content\r\nKeep-Alive: timeout=600\r\n\r\n")
			}
		}()

		settings := &http.Transport{
			MaxConnsPerHost: 1,
			DialContext:     func(context.Context, string, string) (net.Conn, error) { return minuteConn{near}, nil },
		}
		defer settings.CloseIdleConnections()
		transport := New(settings, settings)
		transport.ReadTimeout = time.Minute

		for range 2 {
			req, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://upstream.test", http.NoBody)
			res, err := transport.Send(req, new(Attempt))
			if err != nil {
				t.Fatal(err)
			}
			_ = res.Body.Close()
			<-time.After(40 * time.Second)
		}
	})
}
