//go:build linux

package stories

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// markerHeader tells the requests of different clients apart.
const markerHeader = "X-Strain-Client"

var marker = regexp.MustCompile(`strain-client-\d+`)

// markersIn returns the distinct markers of a message.
func markersIn(header http.Header, body []byte) []string {
	found := marker.FindAllString(fmt.Sprint(header, string(body)), -1)
	slices.Sort(found)
	return slices.Compact(found)
}

// recordedRequest is a request as an example's curl has sent it.
type recordedRequest struct {
	site              string // the address to connect to
	method, host, uri string
	header            http.Header
	body              []byte
}

// reply is what one client has got.
type reply struct {
	status   int    // 0 unless the whole response has arrived
	relay    string // the name of the relay whose response was proxied, or ""
	isShared bool   // it has the marker of another client
	markers  int
}

// lastClient numbers the clients of all examples.
var lastClient atomic.Uint32

// replay sends the request as a new client, with its own address and marker.
func (r *recordedRequest) replay(ctx context.Context) reply {
	number := lastClient.Add(1)
	own := fmt.Sprint("strain-client-", number)
	source := net.IPv4(127, byte(1+number>>14), byte(number>>7&127), byte(1+number&127))

	req, err := http.NewRequestWithContext(ctx, r.method, "http://"+r.site+r.uri, bytes.NewReader(r.body))
	if err != nil {
		return reply{}
	}
	req.Host = r.host
	req.Header = r.header.Clone()
	req.Header.Set(markerHeader, own)

	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: source}, Control: sharePort}
	transport := &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true, DisableCompression: true}
	res, err := transport.RoundTrip(req)
	if err != nil {
		return reply{}
	}
	defer res.Body.Close()

	body, err := io.ReadAll(res.Body)
	if err != nil {
		return reply{}
	}

	markers := markersIn(res.Header, body)
	return reply{
		status:   res.StatusCode,
		relay:    res.Header.Get(relayHeader),
		isShared: slices.ContainsFunc(markers, func(m string) bool { return m != own }),
		markers:  len(markers),
	}
}

// sharePort lets a site listen at all addresses on a port that a client has got at its own.
func sharePort(_, _ string, conn syscall.RawConn) error {
	var setErr error
	err := conn.Control(func(fd uintptr) {
		setErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
	})
	return errors.Join(err, setErr)
}

// crowd is a number of clients that replay one request, and wait for as long as it takes.
type crowd struct {
	request *recordedRequest
	ctx     context.Context
	cancel  context.CancelFunc
	clients sync.WaitGroup

	mu      sync.Mutex
	sent    int
	replies []reply
}

func newCrowd(ctx context.Context, request *recordedRequest) *crowd {
	ctx, cancel := context.WithCancel(ctx)
	return &crowd{request: request, ctx: ctx, cancel: cancel}
}

// add starts further clients.
func (c *crowd) add(clients int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sent += clients

	for range clients {
		c.clients.Go(func() {
			got := c.request.replay(c.ctx)

			c.mu.Lock()
			defer c.mu.Unlock()
			if c.ctx.Err() == nil {
				c.replies = append(c.replies, got)
			}
		})
	}
}

// leave has the clients that are still waiting give up.
func (c *crowd) leave() {
	c.cancel()
	c.clients.Wait()
}

func (c *crowd) allReplies() []reply {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.replies)
}

// waiting returns the number of clients without a reply.
func (c *crowd) waiting() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sent - len(c.replies)
}

func (c *crowd) isDone() bool { return c.waiting() == 0 }

// statuses counts replies by their status.
func statuses(replies []reply) map[int]int {
	counts := map[int]int{}
	for _, r := range replies {
		counts[r.status]++
	}
	return counts
}

// within reports whether a condition becomes true in time. It is tested at every interval.
func within(limit, interval time.Duration, holds func() bool) bool {
	timeUp := time.After(limit)
	for tick := time.Tick(interval); !holds(); {
		select {
		case <-tick:
		case <-timeUp:
			return holds()
		}
	}
	return true
}
