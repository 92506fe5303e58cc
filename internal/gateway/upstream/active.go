package upstream

import (
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The defaults of active checks are those of Caddy.
const (
	checkInterval = 30 * time.Second
	checkTimeout  = 5 * time.Second
	maxCheckBody  = 64 << 20 // applies unless max_size is set
)

// activeCheck holds the settings of health_checks.active.
type activeCheck struct {
	URI             string            `json:"uri"`
	Scheme          string            `json:"scheme"`
	Port            int               `json:"port"`
	Method          string            `json:"method"`
	Headers         http.Header       `json:"headers"`
	Body            string            `json:"body"`
	FollowRedirects bool              `json:"follow_redirects"`
	Interval        resource.Duration `json:"interval"`
	Timeout         resource.Duration `json:"timeout"`
	Passes          int               `json:"passes"`
	Fails           int               `json:"fails"`
	MaxSize         int64             `json:"max_size"`
	ExpectStatus    int               `json:"expect_status"`
	ExpectBody      *regexp.Regexp    `json:"expect_body"`
	GRPC            *grpcCheck        `json:"grpc"`
}

// Prober is a [Forwarder] that can send active health checks.
type Prober interface {
	// Probe sends a request over the connections of a service. If r.Close is set, it uses a new connection.
	Probe(service *Proxied, key TransportKey, r *http.Request) (*http.Response, error)
	// HealthChanged announces that an address has begun to pass or to fail its checks.
	HealthChanged(address string, healthy bool)
}

// checker runs the active checks of one upstream, one at a time.
type checker struct {
	*activeCheck
	pools    *Pools
	tracker  *tracker
	upstream atomic.Pointer[checkedUpstream]
	stop     context.CancelFunc // nil until it has started

	contraryResults int // results in a row that contradict the upstream's current state
}

// checkedUpstream is the current version of the upstream that a checker checks.
type checkedUpstream struct {
	target  *Target
	service *Proxied
}

// run checks the upstream at once and then at every interval, until ctx ends.
func (c *checker) run(ctx context.Context) {
	ticker := time.NewTicker(cmp.Or(time.Duration(c.Interval), checkInterval))
	defer ticker.Stop()

	startupEnd := c.pools.options.Load().startedIfPending()
	for {
		repeat := c.checkAndRecord(ctx, startupEnd)
		startupEnd = nil // only the first check is excused

		select {
		case <-ticker.C:
		case <-repeat:
		case <-ctx.Done():
			return
		}
	}
}

// checkAndRecord checks the upstream once, records the result, and announces a change of its health.
//
// startupEnd is closed when the process has started, or is nil. Until then, the upstream may be a site of this process
// that is not listening yet. So if the connection fails and startupEnd is not nil, the check does not count, and
// startupEnd is returned as the signal to repeat it. Otherwise the result is nil.
func (c *checker) checkAndRecord(ctx context.Context, startupEnd <-chan struct{}) (repeat <-chan struct{}) {
	prober, ok := c.pools.options.Load().InternalForwarder.(Prober)
	if !ok {
		return nil
	}

	p := &probe{checkedUpstream: *c.upstream.Load(), prober: prober}
	result, passed := c.check(ctx, p)
	if startupEnd != nil && p.connFailed {
		return startupEnd
	}
	if c.recordResult(ctx, result, passed, p.connected) {
		prober.HealthChanged(p.address, passed)
	}
	return nil
}

// check checks the upstream once, and describes the result. It sets p.address, and p.target if the check has its own
// scheme.
func (c *checker) check(ctx context.Context, p *probe) (result string, passed bool) {
	p.address = p.target.authority()
	if c.Port != 0 {
		host, _, _ := net.SplitHostPort(p.address) // the address was built by net.JoinHostPort
		p.address = net.JoinHostPort(host, strconv.Itoa(c.Port))
	}

	ctx, cancel := context.WithTimeout(ctx, cmp.Or(time.Duration(c.Timeout), checkTimeout))
	defer cancel()
	p.target = p.target.withScheme(c.Scheme)
	if c.GRPC != nil {
		p.target = p.target.withHTTP2()
		return c.send(ctx, p)
	}
	result, passed = c.send(ctx, p)

	// Without TLS, no HTTP version is negotiated. A gRPC server's separate port for checks often speaks only HTTP/1.1,
	// so a check that has failed on a separate port with cleartext HTTP/2 (h2c) is repeated with HTTP/1.1.
	assumedH2C := c.Scheme == "" && p.target.Transport.HTTP2 && !p.target.Transport.TLS
	onSeparatePort := p.address != p.target.authority()
	if assumedH2C && p.connFailed && onSeparatePort {
		p.target = p.target.withScheme("http")
		return c.send(ctx, p)
	}
	return result, passed
}

// withScheme returns the target for a check with its own scheme, or t if that is "".
func (t *Target) withScheme(scheme string) *Target {
	if scheme == "" {
		return t
	}

	checked := *t
	checked.Scheme = "http"
	checked.Transport.OwnScheme = true
	checked.Transport.TLS = scheme == "https"
	checked.Transport.HTTP2 = scheme == "h2c"

	if checked.Transport.TLS {
		checked.Scheme = scheme
		checked.Transport.ServerName = (&url.URL{Host: t.Host}).Hostname()
	} else if t.Transport.TLS {
		checked.auth = nil // a credential that is meant for TLS must not travel without it
	}
	return &checked
}

// send sends the request of a check, and evaluates the response. result describes the outcome for people, as in "status
// 200".
func (c *checker) send(ctx context.Context, p *probe) (result string, passed bool) {
	req, err := c.newRequest(ctx, p)
	if err != nil {
		return err.Error(), false
	}
	client := http.Client{Transport: p}
	if !c.FollowRedirects {
		client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	}
	res, err := client.Do(req)
	// Every error of Do is a *url.Error. Only its cause is reported, because its URL may hold a key.
	if urlErr, ok := errors.AsType[*url.Error](err); ok {
		return urlErr.Err.Error(), false
	}
	defer res.Body.Close() //nolint:errcheck // it has been read

	if c.GRPC != nil {
		return evaluateGRPC(res)
	}
	return c.evaluate(res)
}

// newRequest returns the request of a check.
func (c *checker) newRequest(ctx context.Context, p *probe) (*http.Request, error) {
	uri := strings.ReplaceAll(c.URI, " ", "%20") // net/url does not escape a query
	checkURL := p.target.Scheme + "://" + p.address + uri
	req, err := http.NewRequestWithContext(ctx, c.Method, checkURL, strings.NewReader(c.Body))
	if err != nil {
		return nil, err
	}

	for name, values := range c.Headers {
		for _, value := range values {
			req.Header.Add(name, value)
		}
	}
	req.Host = cmp.Or(req.Header.Get("Host"), p.target.Host)
	req.Header.Del("Host")

	if c.GRPC != nil {
		c.GRPC.makeCall(req)
	}
	return req, nil
}

// evaluate reads a response, and compares it with the expected status and body. Its results are those of send.
func (c *checker) evaluate(res *http.Response) (result string, passed bool) {
	const any2xx = 2
	result = "status " + strconv.Itoa(res.StatusCode)
	passed = statusMatches(res.StatusCode, cmp.Or(c.ExpectStatus, any2xx))
	body := io.LimitReader(res.Body, cmp.Or(c.MaxSize, maxCheckBody))
	if !passed || c.ExpectBody == nil {
		_, _ = io.Copy(io.Discard, body) // so that the connection can be reused
		return result, passed
	}

	data, err := io.ReadAll(body)
	if err != nil {
		return result + ", but the body broke off: " + err.Error(), false
	}
	if !c.ExpectBody.Match(data) {
		return result + ", but the body does not match expect_body", false
	}
	return result, true
}

// recordResult counts the result of a check, and reports whether the upstream has gone down or recovered because of it.
// connected means that the check got a response from the upstream's own port. The tracker keeps the upstream's
// conditions as bits: down if it fails its checks, skipped if requests avoid it, and unready if it has never passed a
// check.
func (c *checker) recordResult(ctx context.Context, result string, passed, connected bool) bool {
	tr := c.tracker
	tr.mu.Lock()
	defer tr.mu.Unlock()
	if ctx.Err() != nil { // the checker has been stopped
		return false
	}

	// An upstream is unready if its very first check fails, and stays so until a check passes.
	if passed || tr.lastCheck == "" {
		tr.setCondition(unready, !passed)
	}
	tr.lastCheck = result
	tr.noteActiveCheck(passed)

	// Requests skip this upstream because they could not connect, but the check could. So the next request may try it
	// after the shortest wait. If none comes, as for a standby, the check must end the skipping, or its alert would
	// stay.
	if connected && tr.condition()&skipped != 0 && tr.unreachable {
		if passed && !tr.probing && time.Since(tr.nextProbeAt) >= maxSkip {
			tr.endSkipping(time.Now())
		}
		tr.nextProbeAt = tr.skipChangedAt.Add(initialSkip)
	}
	return c.countResult(passed)
}

// countResult changes the upstream's condition down after enough results in a row that contradict it, and reports
// whether it has done so. The caller holds the tracker's mutex.
func (c *checker) countResult(passed bool) bool {
	isUp := c.tracker.condition()&down == 0
	if passed == isUp { // the result confirms the state
		c.contraryResults = 0
		return false
	}

	needed := c.Fails
	if passed {
		needed = c.Passes
	}
	c.contraryResults++
	if c.contraryResults < needed {
		return false
	}

	c.contraryResults = 0
	c.tracker.setCondition(down, !passed)
	return true
}

// probe is the transport of one check. All of its requests go to one address, also after a redirect to another host.
type probe struct {
	checkedUpstream
	prober     Prober
	address    string
	connected  bool // a request has reached the upstream's own port
	connFailed bool // the connection failed before the check timed out
}

// RoundTrip implements [http.RoundTripper]. Only a request to the upstream's own address gets the service's credential
// header. If the check uses another port, its first request still gets the service's client certificate.
func (p *probe) RoundTrip(req *http.Request) (*http.Response, error) {
	var credentials *Credentials
	isOwnAddress := req.URL.Host == p.target.authority()
	// Response is nil for the first request of a check, and set for one that follows a redirect.
	if isOwnAddress || req.Response == nil {
		// Without credentials the check is sent anyway: a missing secret is reported elsewhere, and is no fault of the
		// upstream.
		credentials, _ = p.target.auth.currentCredentials(req.Context())
	}

	out := req.Clone(req.Context())
	// After a redirect, Host is empty. It becomes the redirect's host, or the upstream's name in place of its address.
	if out.Host == "" {
		out.Host = req.URL.Host
		if out.Host == p.address {
			out.Host = p.target.Host
		}
	}
	out.URL.Scheme = p.target.Scheme
	out.URL.Host = p.address
	// A request that is not safe to resend gets a new connection, because an idle one may have been closed.
	out.Close = !isSafe(out.Method) || out.ContentLength > 0

	if isOwnAddress {
		out = credentials.withCredential(out)
	}
	key := credentials.transportKey(p.target)
	key.SkipVerify = key.TLS && p.service.Service.TLSSkipVerify // also if only the check uses TLS

	res, err := p.prober.Probe(p.service, key, out)
	p.connected = p.connected || (isOwnAddress && err == nil)
	p.connFailed = err != nil && req.Context().Err() == nil // Caddy's DialError hides the exact cause
	return res, err
}
