// Package mirror implements the policy mirror, which sends copies of requests to another server.
package mirror

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/handlers/internal/caddycompat"
	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/event"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func init() { caddy.RegisterModule(new(Mirror)) }

// Mirror sends a copy of each completed request to another server, and ignores the response. The copy has all
// request headers and `X-DGate-Mirror: true`; requests with that header are not mirrored again.
type Mirror struct {
	// URL of the server, such as http://staging:8080. The path and query of the request are added. Either `to` or
	// `service` is required.
	To string `json:"to,omitempty"`

	// Name of a service in the same namespace. It gets each proxied request as the route would send it there: after
	// later steps and hooks, with that service's URLs, TLS and credential.
	Service string `json:"service,omitempty"`

	// Percentage of requests to mirror. Default: 100%.
	Share string `json:"share,omitempty"`

	// The largest body to mirror. Larger requests are skipped. Default: 1 MiB.
	MaxBody policy.Size `json:"max_body,omitempty"`

	// Maximum number of copies in flight. Further ones are dropped. Default: 64.
	Concurrency int `json:"concurrency,omitempty"`

	env        *policy.Env
	logger     *zap.Logger
	events     *request.Reporter
	to         *url.URL
	sampleRate float64           // from 0 to 1
	transport  http.RoundTripper // used with the option to
	slots      chan struct{}     // has a value for each copy in flight

	routingTable func() *gateway.Table // returns nil if there is no gateway; nil for a step
}

// Timeout is how long a copy may be in flight, including the reading of its response.
const Timeout = 30 * time.Second

const (
	requestsCounter    = "mirror_requests_total"
	mirrorHeader       = "X-Dgate-Mirror"
	mirrorGrace        = 5 * time.Second // for copies that are in flight when the process ends
	defaultMirrorBody  = 1 << 20
	defaultConcurrency = 64
)

// Copies outlive the configuration that made them, so they are counted for the whole process, which waits for them at
// exit.
//
//nolint:gochecknoglobals // it ends once
var (
	copiesInFlight atomic.Int64
	copiesDrained  = make(chan struct{}, 1) // receives a value when the count drops to zero
)

func init() {
	caddy.OnExit(func(ctx context.Context) {
		ctx, cancel := context.WithTimeout(ctx, mirrorGrace)
		defer cancel()
		if left := AwaitCopies(ctx); left > 0 {
			caddy.Log().Named("http.handlers.dgate_mirror").Warn(
				"mirrored requests were still in flight at exit", zap.Int64("copies", left),
			)
		}
	})
}

// AwaitCopies waits until no copies are in flight. If ctx ends first, it returns how many are left.
func AwaitCopies(ctx context.Context) (left int64) {
	for copiesInFlight.Load() > 0 {
		select {
		case <-copiesDrained:
		case <-ctx.Done():
			return copiesInFlight.Load()
		}
	}
	return 0
}

// Spec describes the policy mirror.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "mirror", Example: "mirror: { to: http://staging:8080, share: 10% }",
		New: func(env *policy.Env) policy.Handler { return &Mirror{env: env} },
		Traits: policy.Traits{
			Phase:        policy.PhaseDelivery,
			Guard:        policy.NoGuard,
			KeepsRequest: true,
			CacheSafe:    true,
			Rehearsal:    policy.Skip,
		},
		Counters: []policy.Counter{{Name: requestsCounter, Label: "result", Help: "Mirrored requests, by result."}},
	}
}

// CaddyModule implements [caddy.Module].
func (*Mirror) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_mirror", New: func() caddy.Module { return new(Mirror) }}
}

// Provision implements [caddy.Provisioner]. It validates the options, and fills in their defaults.
func (m *Mirror) Provision(ctx caddy.Context) error {
	if err := caddycompat.CheckFields(); err != nil {
		return err
	}

	// m.env is nil for a directive in a Caddyfile, which LogWarnings accepts.
	m.env.LogWarnings(ctx, m)
	m.env = cmp.Or(m.env, policy.SiteEnv())
	if err := m.checkTarget(); err != nil {
		return err
	}

	m.sampleRate = 1
	if m.Share != "" {
		rate, err := parseShare(m.Share)
		if err != nil {
			return err
		}
		m.sampleRate = rate
	}

	if m.MaxBody < 0 {
		return errors.New("max_body must not be negative")
	}
	if m.Concurrency < 0 {
		return errors.New("concurrency must not be negative")
	}

	m.MaxBody = cmp.Or(m.MaxBody, defaultMirrorBody)
	m.Concurrency = cmp.Or(m.Concurrency, defaultConcurrency)

	// By default, a transport keeps two connections to a host, so a burst would open one for almost every copy.
	transport := m.env.Transport()
	transport.MaxIdleConns = m.Concurrency
	transport.MaxIdleConnsPerHost = m.Concurrency
	m.transport = transport

	m.events = request.NewEventReporter(ctx, m.env.Site, m.env.Values)
	m.logger = ctx.Logger()
	m.slots = make(chan struct{}, m.Concurrency)
	if m.env.Site {
		m.routingTable = request.LazyRoutingTable(ctx)
	}
	return nil
}

// parseShare converts the option share, a percentage, to a fraction.
func parseShare(text string) (float64, error) {
	number, hasPercentSign := strings.CutSuffix(text, "%")
	percent, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	inRange := percent > 0 && percent <= 100 // false for NaN
	if err != nil || !hasPercentSign || !inRange {
		return 0, fmt.Errorf("share: %q must be more than 0%% and at most 100%%, such as 10%%", text)
	}
	return percent / 100, nil
}

// checkTarget validates the options to and service, and sets m.to.
func (m *Mirror) checkTarget() (err error) {
	switch {
	case m.Service != "" && m.env.Site:
		return errors.New("service is available only to the policies of resources: use to")
	case m.Service != "" && m.To != "":
		return policy.OptionError("service", "cannot be combined with to: remove one of them")
	case m.Service != "":
		return nil
	}

	m.to, err = url.Parse(m.To)
	isHTTP := err == nil && (m.to.Scheme == "http" || m.to.Scheme == "https")
	absolute := isHTTP && m.to.Host != ""
	if !absolute || m.to.RawQuery != "" || m.to.Fragment != "" {
		return fmt.Errorf("to: %q must be a URL without a query, such as http://staging:8080", m.To)
	}
	return nil
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler].
func (m *Mirror) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	// A site's mirror runs before dgate, so the request may still have a canary's token, which no upstream may get.
	if m.routingTable != nil {
		request.TakeCanaryToken(r, m.routingTable())
	}

	isCopy := r.Header[mirrorHeader] != nil
	if isCopy || opensTunnel(r) || !m.isSampled() {
		return next.ServeHTTP(w, r)
	}

	// A copy for a service is made later, when the request is about to be proxied.
	if m.Service != "" {
		return next.ServeHTTP(w, gateway.WithObserver(r, m.copyForService))
	}
	sendCopy := m.recordBody(r, m.copyForURL(r), m.transport)
	defer sendCopy() // also if the response breaks off
	return next.ServeHTTP(w, r)
}

func opensTunnel(r *http.Request) bool {
	return r.Header["Upgrade"] != nil || r.Method == http.MethodConnect
}

// isSampled decides at random whether a request belongs to the share that is mirrored.
func (m *Mirror) isSampled() bool {
	return m.sampleRate >= 1 || rand.Float64() < m.sampleRate //nolint:gosec // nothing depends on who guesses it
}

// copyForService copies a request that is about to be proxied. The function that it returns sends the copy to the
// service.
func (m *Mirror) copyForService(transportFor gateway.Copier, r *http.Request) (done func()) {
	transport, err := transportFor(r.Context(), m.Service)
	if err != nil {
		m.logger.Debug("mirrored request failed", zap.Error(err))
		m.events.RecordAttempt(r.Context(), m.eventSubject(r), err)
		request.StateOf(r).Stats.Count(requestsCounter, "failed")
		return func() {}
	}

	mirrored := r.Clone(context.WithoutCancel(r.Context()))
	mirrored.GetBody = nil
	mirrored.TransferEncoding = nil
	mirrored.Trailer = nil
	mirrored.Header.Del("Expect")
	request.StateOf(r).WithholdSessionTokens(mirrored.Header)
	mirrored.Header.Set(mirrorHeader, "true")
	return m.recordBody(r, mirrored, transport)
}

// recordBody starts to record the body of r. The function that it returns sends mirrored with that body, or drops it if
// the body is incomplete or too many copies are in flight.
func (m *Mirror) recordBody(r, mirrored *http.Request, transport http.RoundTripper) (send func()) {
	body := request.RecordBody(&r.Body, int64(m.MaxBody))
	if request.MayBeLarge(r.ContentLength) {
		body.Claim = request.StateOf(r).NewClaim(r.Context(), "mirror")
	}

	return func() {
		reqState := request.StateOf(r)
		data, isComplete := body.Bytes(r.ContentLength)
		if !isComplete {
			countDroppedCopy(reqState)
			return
		}

		if !m.takeSlot() {
			const noDetail = ""
			m.events.Warn(
				r.Context(),
				m.eventSubject(r),
				"copies are dropped because concurrency is exhausted",
				noDetail,
			)
			countDroppedCopy(reqState)
			return
		}

		mirrored.Body = io.NopCloser(bytes.NewReader(data))
		mirrored.ContentLength = int64(len(data))
		if len(data) == 0 {
			mirrored.Body = http.NoBody
		}
		reqState.SetField("mirror", "copied")
		go m.send(mirrored, transport, reqState.Stats, m.eventSubject(r))
	}
}

// takeSlot counts a copy as in flight, unless the limit is reached. It reports whether the copy may be sent.
func (m *Mirror) takeSlot() bool {
	select {
	case m.slots <- struct{}{}:
		copiesInFlight.Add(1)
		return true
	default:
		return false
	}
}

// releaseSlot undoes takeSlot, and wakes AwaitCopies after the last copy.
func (m *Mirror) releaseSlot() {
	<-m.slots
	if copiesInFlight.Add(-1) == 0 {
		select {
		case copiesDrained <- struct{}{}:
		default:
		}
	}
}

// eventSubject names the mirror in events.
func (m *Mirror) eventSubject(r *http.Request) event.Subject {
	return request.SubjectOf(r.Context(), "mirror", cmp.Or(m.Service, m.To))
}

// countDroppedCopy records for logs and metrics that a request was not mirrored.
func countDroppedCopy(reqState *request.State) {
	reqState.SetField("mirror", "dropped")
	reqState.Stats.Count(requestsCounter, "dropped")
}

// copyForURL returns a copy of the request as it is now, without a body, and addressed to the URL of the option to.
func (m *Mirror) copyForURL(r *http.Request) *http.Request {
	bare := &http.Request{Method: r.Method, URL: m.to.JoinPath("/"), Header: request.EndToEndHeader(r.Header)}
	mirrored := bare.WithContext(context.WithoutCancel(r.Context()))

	escapedPath := strings.TrimSuffix(m.to.EscapedPath(), "/") + r.URL.EscapedPath()
	mirrored.URL.Path = escapedPath
	mirrored.URL.RawPath = ""
	if plain, err := url.PathUnescape(escapedPath); err == nil {
		mirrored.URL.Path = plain
		mirrored.URL.RawPath = escapedPath
	}
	mirrored.URL.RawQuery = r.URL.RawQuery

	request.StateOf(r).WithholdSessionTokens(mirrored.Header)
	mirrored.Header.Set(mirrorHeader, "true")
	request.SetForwarded(mirrored.Header, r)
	upstream.RemoveRoutingHeaders(mirrored.Header)
	if user := m.to.User; user != nil && mirrored.Header["Authorization"] == nil {
		password, _ := user.Password()
		mirrored.SetBasicAuth(user.Username(), password)
	}
	return mirrored
}

// send sends a copy, and records the result for events and metrics. It discards the response, and frees the copy's
// slot.
func (m *Mirror) send(
	mirrored *http.Request, transport http.RoundTripper, stats *gateway.RouteStats, subject event.Subject,
) {
	defer m.releaseSlot()

	ctx, cancel := context.WithTimeout(mirrored.Context(), Timeout)
	defer cancel()
	res, err := transport.RoundTrip(mirrored.WithContext(ctx))
	if err != nil {
		m.logger.Debug("mirrored request failed", zap.Error(err))
		m.events.RecordAttempt(ctx, subject, err)
		stats.Count(requestsCounter, "failed")
		return
	}

	if res.StatusCode >= http.StatusInternalServerError {
		err = fmt.Errorf("it responded with %d", res.StatusCode)
	}
	m.events.RecordAttempt(ctx, subject, err)

	if !request.IsStream(res.Header) {
		_, _ = io.CopyN(io.Discard, res.Body, int64(m.MaxBody)) // so that the connection can be used again
	}
	_ = res.Body.Close()
	stats.Count(requestsCounter, "sent")
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_mirror [<matcher>] {
//	    to          <url>
//	    share       <percentage>
//	    max_body    <size>
//	    concurrency <number>
//	}
func (m *Mirror) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"to":          options.String(d, &m.To),
		"share":       options.String(d, &m.Share),
		"max_body":    options.Size(d, &m.MaxBody),
		"concurrency": options.Int(d, &m.Concurrency),
	})
}

// Lint implements [policy.Linter].
func (m *Mirror) Lint(where policy.LintContext) []string { return m.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (m *Mirror) Findings(policy.LintContext) lint.Findings {
	return lint.MirrorFindings(m.To)
}

var (
	_ policy.Linter                   = (*Mirror)(nil)
	_ lint.Linter[policy.LintContext] = (*Mirror)(nil)
)
