package http1_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/memory"
)

// gatherCrowd makes the process crowded until the test ends, which therefore cannot be parallel.
func gatherCrowd(t *testing.T) {
	memory.Process.SetLimit(1 << 40)
	t.Cleanup(func() { memory.Process.SetLimit(0) })
	for range memory.CrowdSize + 1 {
		memory.Process.BeginRequest()
		t.Cleanup(memory.Process.EndRequest)
	}
}

// In a crowd, a request that is given up loses what its socket has not sent. One with a response is not given up.
func TestEarlyResponseInCrowdKeepsEndOfUpload(t *testing.T) {
	gatherCrowd(t)
	const size = 200 << 10 // more than the upstream's socket takes, and less than both do

	responseRead := make(chan struct{})
	received := make(chan int64, 1)
	url := upstreams["http"](t, func(c net.Conn) {
		req, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 2\r\n\r\nhi")
		<-responseRead
		n, _ := io.Copy(io.Discard, req.Body)
		received <- n
	})

	body := &closeNotifier{Reader: io.LimitReader(endless{}, size), closed: make(chan struct{})}
	req := post(t, url, nil, size)
	req.Body = body
	res, err := newTransport(t, nil).RoundTrip(req)
	if err != nil {
		t.Fatal(err)
	}

	<-body.closed // the socket has the whole upload
	_, _ = io.Copy(io.Discard, res.Body)
	res.Body.Close()
	close(responseRead)

	if got := <-received; got != size {
		t.Errorf("the upstream got %d bytes, want %d", got, size)
	}
}

type closeNotifier struct {
	io.Reader
	closed chan struct{}
}

func (c *closeNotifier) Close() error {
	close(c.closed)
	return nil
}
