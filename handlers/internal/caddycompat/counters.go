package caddycompat

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// Counters changes the unexported counters of a [reverseproxy.Host], which Caddy's selection policies and passive
// health checks read.
type Counters struct{ requests, fails uintptr } // offsets

// FindCounters locates the counters in host, which is the type [reverseproxy.Host]. It fails if Caddy has changed them.
func FindCounters(host reflect.Type) (Counters, error) {
	var offsets [2]uintptr
	for i, name := range [...]string{"numRequests", "fails"} {
		field, ok := host.FieldByName(name)
		if !ok || len(field.Index) != 1 || field.Type != reflect.TypeFor[atomic.Int64]() {
			return Counters{}, fmt.Errorf("reverseproxy.Host has no field %s of type atomic.Int64", name)
		}
		offsets[i] = field.Offset
	}
	return Counters{requests: offsets[0], fails: offsets[1]}, nil
}

// AddRequests changes the number of requests in flight to a host.
func (c Counters) AddRequests(h *reverseproxy.Host, delta int64) { counter(h, c.requests).Add(delta) }

func counter(h *reverseproxy.Host, offset uintptr) *atomic.Int64 {
	return (*atomic.Int64)(unsafe.Add(unsafe.Pointer(h), offset))
}

// PassiveChecks counts the failures of requests that bypass a reverse proxy, as that proxy would count them. A nil
// PassiveChecks counts nothing.
type PassiveChecks struct {
	ctx      context.Context //nolint:containedctx // of the proxy, whose failures expire when it stops
	config   *reverseproxy.PassiveHealthChecks
	counters Counters
}

// NewPassiveChecks returns the checks of h, which was provisioned with ctx. It returns nil if h counts no failures, or
// if [FindCounters] fails, in which case no request may bypass h.
func NewPassiveChecks(ctx context.Context, h *reverseproxy.Handler) *PassiveChecks {
	counters, err := FindCounters(reflect.TypeFor[reverseproxy.Host]())
	if err != nil || h.HealthChecks == nil || h.HealthChecks.Passive == nil || h.HealthChecks.Passive.FailDuration == 0 {
		return nil
	}
	return &PassiveChecks{ctx: ctx, config: h.HealthChecks.Passive, counters: counters}
}

// Failed counts an attempt without a response, unless the client disconnected.
func (p *PassiveChecks) Failed(h *reverseproxy.Host, err error) {
	if p != nil && !errors.Is(err, context.Canceled) {
		p.count(h)
	}
}

// Responded counts one failure for each entry of unhealthy_status that matches, and one for unhealthy_latency.
func (p *PassiveChecks) Responded(h *reverseproxy.Host, status int, latency time.Duration) {
	if p == nil {
		return
	}
	for _, unhealthy := range p.config.UnhealthyStatus {
		if caddyhttp.StatusCodeMatches(status, unhealthy) {
			p.count(h)
		}
	}
	if limit := time.Duration(p.config.UnhealthyLatency); limit > 0 && latency >= limit {
		p.count(h)
	}
}

// count adds a failure until fail_duration is over or the proxy stops.
func (p *PassiveChecks) count(h *reverseproxy.Host) {
	fails := counter(h, p.counters.fails)
	fails.Add(1)
	ctx, cancel := context.WithTimeout(p.ctx, time.Duration(p.config.FailDuration))
	context.AfterFunc(ctx, func() {
		cancel()
		fails.Add(-1)
	})
}

// Unavailable returns an upstream that no selection policy selects, or nil if [FindCounters] fails.
var Unavailable = sync.OnceValue(func() *reverseproxy.Upstream { //nolint:gochecknoglobals // it never changes
	counters, err := FindCounters(reflect.TypeFor[reverseproxy.Host]())
	if err != nil {
		return nil
	}
	full := &reverseproxy.Upstream{Host: new(reverseproxy.Host), MaxRequests: 1}
	counters.AddRequests(full.Host, 1)
	return full
})
