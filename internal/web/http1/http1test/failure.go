package http1test

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"sync"
	"sync/atomic"
)

// Point is a point of an exchange at which an upstream fails.
type Point int

// The points, in the order of an exchange.
const (
	BeforeReading Point = iota
	InRequestHeader
	InRequestBody
	AfterRequest
	InStatusLine
	InResponseHeader
	InResponseBody
	// EarlyResponse rejects the request with 413 before reading its body.
	EarlyResponse
)

var pointNames = [...]string{
	"before reading", "in the request header", "in the request body", "after the request", "in the status line",
	"in the response header", "in the response body", "early response",
}

var partialResponses = map[Point]string{
	InStatusLine:     "HTTP/1.1 2",
	InResponseHeader: "HTTP/1.1 200 OK\r\nContent-Len",
	InResponseBody:   "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi",
	EarlyResponse:    "HTTP/1.1 413 Content Too Large\r\nConnection: close\r\nContent-Length: 2\r\n\r\nno",
}

// Failure is a way in which an upstream fails every attempt of a request.
type Failure struct {
	Point Point
	// Reset ends the connection with RST instead of FIN.
	Reset bool
	// Idle is the number of idle connections that the proxy has before the request.
	Idle int
}

func (f Failure) String() string {
	return fmt.Sprintf("%s, reset %t, %d idle", pointNames[f.Point], f.Reset, f.Idle)
}

// Failures returns all failures that are possible for a request.
func Failures(hasBody bool) (all []Failure) {
	for point := range EarlyResponse + 1 {
		if point == InRequestBody && !hasBody {
			continue
		}
		for _, idle := range []int{0, 3} {
			all = append(all, Failure{Point: point, Idle: idle})
			// On other systems, a reset may discard data that has not been read yet.
			if point <= AfterRequest || (point != EarlyResponse && runtime.GOOS == "linux") {
				all = append(all, Failure{Point: point, Idle: idle, Reset: true})
			}
		}
	}
	return all
}

// Attempts returns how often the upstream should see a request: twice if it is safe, has no body and was lost on a
// reused connection, and otherwise once.
func (f Failure) Attempts(method string, hasBody bool) int {
	safe := method == http.MethodGet || method == http.MethodHead || method == http.MethodOptions
	if safe && !hasBody && f.Idle > 0 && f.Point <= AfterRequest {
		return 2
	}
	return 1
}

// Result is the result of a request to a failing upstream.
type Result struct {
	// Attempts is how often the upstream saw the request.
	Attempts int
	// Response is what the client got.
	Response string
}

// Run starts an upstream and passes its address to connect. It first calls warm concurrently, once for each idle
// connection that the proxy should have; warm must send a GET. Then it calls send, and makes the upstream fail that
// request. send returns a description of the client's response.
func (f Failure) Run(connect func(addr string), warm func() error, send func() string) (Result, error) {
	// If its goroutines are starved, net/http closes connections instead of keeping them. The case is then set up
	// again.
	const maxSetups = 20
	for range maxSetups {
		listener, err := new(net.ListenConfig).Listen(context.Background(), "tcp", "127.0.0.1:0")
		if err != nil {
			return Result{}, err
		}

		upstream := &failingUpstream{Failure: f, allWarm: make(chan struct{})}
		stop := upstream.start(listener)
		connect(listener.Addr().String())
		warmErr := upstream.warmUp(warm)
		upstream.failing.Store(true)
		response := send()
		stop()

		if warmErr != nil || f.Idle == 0 || upstream.sawReusedConn.Load() {
			return Result{Attempts: int(upstream.attempts.Load()), Response: response}, warmErr
		}
	}
	return Result{}, errors.New("no connection is reused")
}

// failingUpstream serves the warm-up requests of [Failure.Run], and then fails each request.
type failingUpstream struct {
	Failure
	warmRequests  atomic.Int32
	allWarm       chan struct{} // closed when each idle connection has its first request
	closeAllWarm  sync.Once
	failing       atomic.Bool
	attempts      atomic.Int32
	sawReusedConn atomic.Bool
}

// warmUp calls warm concurrently, once for each idle connection, and returns the errors, joined.
func (u *failingUpstream) warmUp(warm func() error) error {
	errs := make([]error, u.Idle)
	var clients sync.WaitGroup
	for i := range errs {
		clients.Go(func() {
			errs[i] = warm()
			if errs[i] != nil {
				u.releaseWarmRequests()
			}
		})
	}
	clients.Wait()
	return errors.Join(errs...)
}

// releaseWarmRequests lets the warm-up requests get their responses.
func (u *failingUpstream) releaseWarmRequests() { u.closeAllWarm.Do(func() { close(u.allWarm) }) }

// start serves connections until stop is called, which closes them and waits for their goroutines.
func (u *failingUpstream) start(l net.Listener) (stop func()) {
	var (
		accepting, serving sync.WaitGroup
		conns              []net.Conn
	)
	accepting.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			conns = append(conns, c)
			serving.Go(func() { u.serve(c.(*net.TCPConn)) })
		}
	})

	return func() {
		_ = l.Close()
		accepting.Wait()
		for _, c := range conns {
			_ = c.Close()
		}
		serving.Wait()
	}
}

// serve handles one connection. A connection that is opened before the failure begins first gets a warm-up request,
// whose response waits until all idle connections are open. It then counts as reused.
func (u *failingUpstream) serve(c *net.TCPConn) {
	defer c.Close() //nolint:errcheck // closing is the failure
	reused := !u.failing.Load()
	if reused {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err != nil {
			return
		}
		if int(u.warmRequests.Add(1)) == u.Idle {
			u.releaseWarmRequests()
		}
		<-u.allWarm
		_, _ = io.WriteString(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
	}

	firstByte := make([]byte, 1)
	// On a reused connection, only the first byte shows that there is a request.
	if reused || u.Point != BeforeReading {
		if _, err := c.Read(firstByte); err != nil {
			return
		}
	}

	u.attempts.Add(1)
	if reused {
		u.sawReusedConn.Store(true)
	}

	u.fail(io.MultiReader(bytes.NewReader(firstByte), c), c)
	if u.Reset {
		_ = c.SetLinger(0) // makes Close send RST
		return
	}
	_ = c.CloseWrite() // Close would reset a connection with unread data
	_, _ = io.Copy(io.Discard, c)
}

// fail takes part in the exchange up to the point of failure.
func (u *failingUpstream) fail(from io.Reader, to io.Writer) {
	if u.Point == BeforeReading {
		return
	}
	if u.Point == InRequestHeader {
		const partOfHeader = 20 // bytes
		_, _ = io.CopyN(io.Discard, from, partOfHeader)
		return
	}

	req, err := http.ReadRequest(bufio.NewReader(from))
	if err != nil {
		return
	}
	switch u.Point {
	case InRequestBody:
		_, _ = io.CopyN(io.Discard, req.Body, req.ContentLength/2)
	case EarlyResponse: // the body stays unread
	default:
		_, _ = io.Copy(io.Discard, req.Body)
	}
	_, _ = io.WriteString(to, partialResponses[u.Point])
}

// Outcome describes a response by its status and its body, and closes it.
func Outcome(res *http.Response) string {
	defer res.Body.Close() //nolint:errcheck // it was read
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return fmt.Sprint(res.StatusCode, " incomplete")
	}
	return fmt.Sprint(res.StatusCode, " ", string(body))
}
