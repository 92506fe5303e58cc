package http1_test

import (
	"bytes"
	"context"
	"io"
	"log"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/dgate-io/caddy-dgate/internal/web/http1"
)

func TestMain(m *testing.M) {
	log.SetOutput(io.Discard) // net/http has much to say about the answers
	goleak.VerifyTestMain(m)
}

// script is a connection to an upstream that gives a fixed answer when it has got a request, and hangs up.
type script struct {
	net.Conn // nil: nothing else is called

	mu     sync.Mutex
	sent   bytes.Buffer
	answer *bytes.Reader
	ready  chan struct{} // closed when the request is whole, or by Close
	once   sync.Once
}

func newScript(answer string) *script {
	return &script{answer: bytes.NewReader([]byte(answer)), ready: make(chan struct{})}
}

func (s *script) Write(p []byte) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent.Write(p)
	_, content, whole := strings.Cut(s.sent.String(), "\r\n\r\n")
	if whole && (content != "" || !strings.Contains(s.sent.String(), "\r\nContent-Length: 5\r\n")) {
		s.once.Do(func() { close(s.ready) })
	}
	return len(p), nil
}

func (s *script) Read(p []byte) (int, error) {
	<-s.ready
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.answer.Read(p)
}

func (s *script) Close() error {
	s.once.Do(func() { close(s.ready) })
	return nil
}

func (s *script) request() string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.sent.String()
}

// settings are those of a transport, with small limits.
func settings(dial func(context.Context, string, string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: dial, DisableCompression: true, MaxResponseHeaderBytes: 16 << 10, MaxIdleConnsPerHost: 8,
	}
}

// refused is a RoundTripper for requests that are not ordinary, where there are none.
type refused struct{ t testing.TB }

func (r refused) RoundTrip(req *http.Request) (*http.Response, error) {
	r.t.Errorf("%s %s is not ordinary", req.Method, req.URL)
	return nil, io.ErrClosedPipe
}

// upstream listens, and serves each connection with serve. It returns its URL.
func upstream(t testing.TB, serve func(net.Conn)) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var (
		served sync.WaitGroup
		mu     sync.Mutex
		open   []net.Conn
	)

	served.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			mu.Lock()
			open = append(open, c)
			mu.Unlock()
			served.Go(func() {
				defer c.Close()
				serve(c)
			})
		}
	})
	t.Cleanup(func() {
		l.Close()
		mu.Lock()
		for _, c := range open {
			c.Close()
		}
		mu.Unlock()
		served.Wait()
	})

	return "http://" + l.Addr().String()
}

// newTransport makes one that dials TCP and has only ordinary requests.
func newTransport(t testing.TB, change func(*http.Transport)) *http1.Transport {
	t.Helper()
	s := settings((&net.Dialer{Timeout: time.Minute}).DialContext)
	trustTestCertificate(s)
	if change != nil {
		change(s)
	}
	rt := http1.New(s, refused{t})
	t.Cleanup(rt.Close)
	return rt
}

// fetchBody sends a request and reads the answer.
func fetchBody(rt http.RoundTripper, req *http.Request) (string, error) {
	res, err := rt.RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	return string(body), err
}
