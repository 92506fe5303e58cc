package upstream

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/iotest"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/http1"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

func TestMain(m *testing.M) {
	debug.SetGCPercent(400) // the heap is small, so the collector would run almost all the time
	m.Run()
}

// What a simulated upstream does with a request.
const (
	responds  = "responds"
	busy      = "busy"      // responds with 503
	refuses   = "refuses"   // the connection
	switchOff = "is off"    // connecting takes 3 s and fails
	hangsUp   = "hangs up"  // after reading the request
	hangs     = "hangs"     // after reading the request
	breaksOff = "breaks"    // in the response body
	stalls    = "stalls"    // in the response body
	mute      = "is mute"   // sends the header of an event stream, and nothing more
	stale     = "is stale"  // hangs up on a reused connection, and responds on a new one
	goesAway  = "goes away" // by HTTP/2, after the start of the request, and responds on a new connection
)

// Paths to which a working upstream reacts in its own way.
const (
	throttled = "/throttled" // 429
	missing   = "/missing"   // 503
	report    = "/report"    // takes an hour
	poll      = "/poll"      // takes as long as its query says, such as ?25s
	feed      = "/feed"      // stalls in a body whose media type is the query
	trickles  = "/trickles"  // has a body with a byte every second, for an hour
	download  = "/download"  // has a body in parts, and is cut if it is not read for a second
	invalid   = "/invalid"   // the transport rejects the request
	hurried   = "/hurried"   // the upstream closes the connection after two bytes of the body
)

// fleet is a service whose upstreams are simulated in place of a proxy. It needs a synctest bubble.
type fleet struct {
	pools Pools
	logs  *observer.ObservedLogs

	mu       sync.Mutex
	service  *Service
	modes    []string
	arrivals map[int]int            // by upstream
	checks   func(upstream int) int // returns the status of an active check, or 0 to refuse its connection
}

// visit is what one upstream did and got.
type visit struct {
	upstream   int
	mode, body string
	whole      bool // the upstream has seen the end of the body
}

// seen reports whether the upstream may have acted on the request.
func (v visit) seen() bool { return v.mode != refuses && v.mode != switchOff && v.mode != invalid }

func newFleet(res resource.Service, modes ...string) *fleet {
	core, logs := observer.New(zap.InfoLevel)
	f := &fleet{logs: logs, modes: modes, arrivals: map[int]int{}}
	f.pools.Configure(Options{Logger: zap.New(core), MaxBody: 10, InternalForwarder: &client{fleet: f}})
	for i := range modes {
		res.URLs = append(res.URLs, fmt.Sprintf("http://192.0.2.%d", i))
	}
	f.edit(res)
	return f
}

// edit replaces the service.
func (f *fleet) edit(res resource.Service) {
	f.mu.Lock()
	defer f.mu.Unlock()
	res.Namespace, res.Name = "default", "s"
	s, err := Compile(&res, f.service)
	if err != nil {
		panic(err)
	}
	f.pools.Swap([]*Service{s}, func() { f.service = s })
}

func (f *fleet) current() *Service {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.service
}

func (f *fleet) set(i int, mode string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.modes[i] = mode
}

// arrivalsAt returns how many attempts have begun at an upstream.
func (f *fleet) arrivalsAt(i int) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.arrivals[i]
}

func (f *fleet) health(i int) TargetHealth { return f.current().Health().Upstreams[i] }

// send returns the status and the body that the client gets, and the attempts.
func (f *fleet) send(ctx context.Context, method, body string) (status int, from string, attempts []visit) {
	r := httptest.NewRequestWithContext(ctx, method, "/", strings.NewReader(body))
	if body == "" {
		r.Body = http.NoBody
	}
	c := &client{fleet: f}
	c.serve(r)
	return c.status, c.from, c.visits
}

func (f *fleet) get(ctx context.Context, path string) *client {
	c := &client{fleet: f}
	c.serve(httptest.NewRequestWithContext(ctx, http.MethodGet, path, http.NoBody))
	return c
}

// client is one request, and the forwarder and transport for it.
type client struct {
	*fleet
	home   *int          // the upstream that its selection policy prefers; nil for round robin
	canary string        // of its request
	pause  time.Duration // between two reads of the response
	cut    chan struct{} // closed when its upload is cut off; may be nil

	Attempts
	used   *Service
	status int
	from   string // the body of the response
	broken bool   // that has broken off
	visits []visit
}

func (c *client) serve(r *http.Request) {
	w := cutWriter{httptest.NewRecorder(), c.cut}
	c.used = c.current()
	err := c.pools.NewExchange(r.Context(), Request{
		Service: c.used, UseRequestPath: true, Canary: c.canary, Attempts: &c.Attempts,
	}).Forward(w, r, c)
	c.status, c.from = w.Code, w.Body.String()
	if failure, ok := errors.AsType[*httpmsg.StatusError](err); ok {
		c.status = failure.Status
	}
}

type cutWriter struct {
	*httptest.ResponseRecorder
	cut chan struct{}
}

func (w cutWriter) SetReadDeadline(time.Time) error {
	close(w.cut)
	return nil
}

// Forward implements [Forwarder].
func (c *client) Forward(w http.ResponseWriter, r *http.Request) error {
	via := &Via{Transport: c, MayReadBodyFirst: c.home != nil || c.cut != nil}
	if c.home != nil {
		via.Picker = c
	}

	res, err := ExchangeFrom(r.Context()).RoundTrip(r, via)
	if err != nil {
		return err
	}
	defer res.Body.Close() //nolint:errcheck // it is in memory
	w.WriteHeader(res.StatusCode)

	for err == nil {
		if _, err = io.CopyN(w, res.Body, 1); err == nil {
			time.Sleep(c.pause)
		}
	}

	c.broken = !errors.Is(err, io.EOF)
	return nil
}

// Pick implements [Picker] as a sticky policy does.
func (c *client) Pick(eligible []*Target) *Target {
	for _, t := range eligible {
		if t.Index == *c.home {
			return t
		}
	}
	return eligible[0]
}

func indexOf(r *http.Request) int { return int(r.URL.Hostname()[len("192.0.2.")] - '0') }

// Probe implements [Prober].
func (c *client) Probe(_ *Proxied, _ TransportKey, r *http.Request) (*http.Response, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	status := c.checks(indexOf(r))
	if status == 0 {
		return nil, syscall.ECONNREFUSED
	}
	return &http.Response{StatusCode: status, Body: io.NopCloser(strings.NewReader("ready"))}, nil
}

// HealthChanged implements [Prober].
func (*client) HealthChanged(string, bool) {}

// Send implements [Transport].
func (c *client) Send(r *http.Request, _ TransportKey, a *http1.Attempt) (*http.Response, error) {
	c.mu.Lock()
	v := visit{upstream: indexOf(r), mode: c.modes[indexOf(r)]}
	c.arrivals[v.upstream]++
	c.mu.Unlock()
	defer func() { c.visits = append(c.visits, v) }()
	if r.URL.Path == invalid {
		v.mode = invalid
		return nil, errors.New("invalid header field")
	}

	a.Stage = http1.Connecting
	if v.mode == switchOff {
		sleep(r.Context(), 3*time.Second)
	}
	if !v.seen() {
		return nil, errors.New("no connection")
	}

	a.Stage = http1.Sent
	body := r.Body
	if r.URL.Path == hurried {
		_, _ = io.ReadFull(body, make([]byte, 2))
		return nil, io.ErrClosedPipe
	}
	if v.mode == goesAway && a.Body != nil {
		a.Body.Record()
		_, _ = body.Read(make([]byte, 2))
		var err error
		if body, err = a.Body.Rewind(); err != nil {
			return nil, err
		}
	}

	data, err := io.ReadAll(body)
	v.body, v.whole = string(data), err == nil
	if err != nil {
		return nil, err
	}

	a.ReusedConnLost = v.mode == stale && !a.NeedsNewConn
	if v.mode == hangsUp || a.ReusedConnLost {
		return nil, io.EOF
	}
	if v.mode == stale || v.mode == goesAway {
		v.mode = responds
	}
	if (v.mode == hangs || r.URL.Path == report) && !sleep(r.Context(), time.Hour) {
		return nil, context.Cause(r.Context())
	}

	if wait, _ := time.ParseDuration(r.URL.RawQuery); r.URL.Path == poll && !sleep(r.Context(), wait) {
		return nil, context.Cause(r.Context())
	}

	return respond(r, v), nil
}

func respond(r *http.Request, v visit) *http.Response {
	status, length, body := http.StatusOK, int64(-1), io.Reader(strings.NewReader(fmt.Sprint(v.upstream)))
	var header http.Header
	switch {
	case v.mode == busy, r.URL.Path == missing:
		status = http.StatusServiceUnavailable
	case v.mode == breaksOff:
		body = io.MultiReader(body, iotest.ErrReader(io.ErrUnexpectedEOF))
	case v.mode == mute:
		header = http.Header{"Content-Type": {"text/event-stream"}}
		body = stalled{r.Context()}
	case r.URL.Path == trickles:
		body = &trickle{ctx: r.Context(), pauses: slices.Repeat([]time.Duration{time.Second}, 3600)}
	case v.mode == stalls:
		body = io.MultiReader(body, stalled{r.Context()})
	case r.URL.Path == feed:
		header = http.Header{"Content-Type": {r.URL.RawQuery}}
		body = io.MultiReader(body, stalled{r.Context()})
	case r.URL.Path == throttled:
		status = http.StatusTooManyRequests
	case r.URL.Path == download:
		length, body = 3, &impatient{ctx: r.Context(), last: time.Now(), left: 3}
	}

	return &http.Response{StatusCode: status, Header: header, ContentLength: length, Body: io.NopCloser(body)}
}

// stalled is the rest of a response body, which never comes. Like HTTP/2, it does not tell why it was canceled.
type stalled struct {
	ctx context.Context //nolint:containedctx // of the request
}

func (b stalled) Read([]byte) (int, error) {
	<-b.ctx.Done()
	return 0, b.ctx.Err()
}

// impatient is a response body whose upstream gives up on a slow reader.
type impatient struct {
	ctx  context.Context //nolint:containedctx // of the request
	last time.Time
	left int
}

func (b *impatient) Read(p []byte) (int, error) {
	switch {
	case b.ctx.Err() != nil:
		return 0, b.ctx.Err()
	case time.Since(b.last) > time.Second:
		return 0, io.ErrUnexpectedEOF
	case b.left == 0:
		return 0, io.EOF
	}
	b.last, b.left = time.Now(), b.left-1
	return copy(p, "x"), nil
}

// sleep reports whether d has passed before ctx ended.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}

// trickle is an upload that pauses before each byte, and ends with err or normally.
type trickle struct {
	ctx    context.Context //nolint:containedctx // of the request
	cut    chan struct{}
	pauses []time.Duration
	err    error
}

func (b *trickle) Read(p []byte) (int, error) {
	if len(b.pauses) == 0 {
		if b.err != nil {
			return 0, b.err
		}
		return 0, io.EOF
	}

	select {
	case <-time.After(b.pauses[0]):
	case <-b.cut:
		return 0, errors.New("i/o timeout")
	case <-b.ctx.Done():
		return 0, io.ErrUnexpectedEOF
	}

	b.pauses = b.pauses[1:]
	return copy(p, "x"), nil
}

// upload sends a POST whose body has a byte after each pause, and ends with err unless that is nil.
func (c *client) upload(ctx context.Context, path string, sized bool, err error, pauses ...time.Duration) {
	c.cut = make(chan struct{})
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, path, &trickle{ctx, c.cut, pauses, err})
	if sized {
		r.ContentLength = int64(len(pauses))
	}
	c.serve(r)
}
