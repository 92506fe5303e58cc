//go:build linux

package stories

import (
	"bytes"
	"io"
	"maps"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/harness/ports"
)

// fault is what a relay does with new requests.
type fault string

const (
	passes            fault = "passes"
	hangsBeforeHeader fault = "hangs before its header"
	hangsInBody       fault = "hangs in its body"
)

// A relay adds these to its responses. They reach the client if the response is proxied.
const (
	relayHeader = "X-Strain-Relay" // the relay's name
	echoHeader  = "X-Strain-Echo"  // the marker of the request
)

// relay stands before an address that an example calls.
type relay struct {
	t       *testing.T
	name    string // the address as the example has it
	address string
	backend string // the example's stand-in. Without one, the relay responds itself

	mu           sync.Mutex
	server       *http.Server // nil while it refuses connections
	fault        fault
	calls        []relayedCall
	hanging      int      // calls that the gateway has not given up yet
	checkedPaths []string // those of active health checks, which are no calls
}

// relayedCall is a request that the gateway has sent to a relay.
type relayedCall struct {
	markers            []string
	namespace, service string // empty unless the request went to a service
	isForRoute         bool   // a route has proxied it
}

func newRelay(t *testing.T, name, backend string) *relay {
	r := &relay{t: t, name: name, address: ports.Free(t), backend: backend, fault: passes}
	if backend != "" {
		r.start()
	}
	t.Cleanup(r.stop)
	return r
}

// start has the relay accept connections, unless it does already.
func (r *relay) start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server == nil {
		r.server = serveAt(r.t, r.address, r)
	}
}

// stop closes the relay's connections, and has it refuse new ones.
func (r *relay) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server != nil {
		_ = r.server.Close()
		r.server = nil
	}
}

// set changes how new requests are treated. Those that hang stay hung, which exposes what waits for them.
func (r *relay) set(f fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fault = f
}

func (r *relay) closeIdleConnections() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.server != nil {
		r.server.SetKeepAlivesEnabled(false)
		r.server.SetKeepAlivesEnabled(true)
	}
}

func (r *relay) ignoreChecksOf(paths []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.checkedPaths = paths
}

func (r *relay) allCalls() []relayedCall {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.calls)
}

func (r *relay) forgetCalls() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls = nil
}

func (r *relay) hangingCalls() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.hanging
}

func (r *relay) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	body, _ := io.ReadAll(req.Body) // the gateway may give up at any time
	current, end := r.begin(req, body)
	defer end()

	if current == hangsBeforeHeader {
		<-req.Context().Done()
		return
	}

	status, header, content := http.StatusOK, http.Header{"Content-Type": {"application/json"}}, []byte("{}")
	if r.backend != "" {
		status, header, content = forward(req, body, r.backend)
	}
	maps.Copy(w.Header(), header)
	w.Header().Set(relayHeader, r.name)
	w.Header().Set(echoHeader, req.Header.Get(markerHeader))

	if current == passes {
		w.WriteHeader(status)
		_, _ = w.Write(content)
		return
	}

	// With a length, the gateway can tell a stalled body from a quiet stream.
	w.Header().Set("Content-Length", strconv.Itoa(max(len(content), 1)))
	w.WriteHeader(status)
	_, _ = w.Write(content[:len(content)/2])
	_ = http.NewResponseController(w).Flush()
	<-req.Context().Done()
}

// begin records a request, and returns how to treat it. The caller must call end afterwards.
func (r *relay) begin(req *http.Request, body []byte) (_ fault, end func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if slices.Contains(r.checkedPaths, req.URL.Path) {
		return r.fault, func() {}
	}

	r.calls = append(r.calls, relayedCall{
		markers:    markersIn(req.Header, body),
		namespace:  req.Header.Get("X-DGate-Namespace"),
		service:    req.Header.Get("X-DGate-Service"),
		isForRoute: req.Header.Get("X-DGate-Route") != "",
	})
	if r.fault == passes {
		return passes, func() {}
	}

	r.hanging++
	return r.fault, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.hanging--
	}
}

// serveAt serves HTTP/1.1 and h2c at an address.
func serveAt(t *testing.T, address string, handler http.Handler) *http.Server {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}

	server := &http.Server{Handler: handler, ReadHeaderTimeout: harness.Patience, Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = server.Serve(listener) }()
	return server
}

// forwarding keeps no connections, so that they do not count as the gateway's.
var forwarding = &http.Transport{DisableKeepAlives: true, DisableCompression: true}

// forward sends a request on to an address, and returns the response. It aborts the caller's handler if that fails.
func forward(req *http.Request, body []byte, address string) (status int, _ http.Header, content []byte) {
	out := req.Clone(req.Context())
	out.URL.Scheme = "http"
	out.URL.Host = address
	out.RequestURI = ""
	out.TransferEncoding = nil
	out.ContentLength = int64(len(body))
	out.Body = nil
	if len(body) > 0 {
		out.Body = io.NopCloser(bytes.NewReader(body))
	}

	res, err := forwarding.RoundTrip(out)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	defer res.Body.Close()

	if content, err = io.ReadAll(res.Body); err != nil {
		panic(http.ErrAbortHandler)
	}
	return res.StatusCode, res.Header, content
}

// startTap starts a server that stands between curl and the site at an address. It returns the line of curl's
// configuration that diverts the connections for public to it. admit gets each request, and returns a function for the
// status of its response, or nil to abort it.
func startTap(t *testing.T, public, site string, admit func(recordedRequest) func(status int)) (config string) {
	address := ports.Free(t)
	server := serveAt(t, address, http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		body, _ := io.ReadAll(req.Body) // curl sends all of it
		responded := admit(recordedRequest{
			site: site, method: req.Method, host: req.Host, uri: req.RequestURI, header: req.Header.Clone(), body: body,
		})
		if responded == nil {
			panic(http.ErrAbortHandler)
		}

		status, header, content := forward(req, body, site)
		responded(status)
		maps.Copy(w.Header(), header)
		w.WriteHeader(status)
		_, _ = w.Write(content)
	}))
	t.Cleanup(func() { _ = server.Close() })

	return "connect-to = " + public + ":" + address + "\n"
}
