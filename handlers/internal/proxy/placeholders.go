package proxy

import (
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// proxyPlaceholders computes {http.reverse_proxy.*} on demand.
type proxyPlaceholders struct {
	exchange        *upstream.Exchange
	status          int
	statusText      string
	header          http.Header
	began           time.Time
	latency         time.Duration // until the response header arrived
	untilBodyCopied time.Duration // until the response body was copied
	totalDuration   time.Duration // including all attempts
}

const proxyPrefix = "http.reverse_proxy."

// Placeholder implements [request.Placeholders]. A value counts as unset until it is known.
func (p *proxyPlaceholders) Placeholder(key string) (any, bool) {
	key, ok := strings.CutPrefix(key, proxyPrefix)
	if !ok {
		return nil, false
	}

	if name, ok := strings.CutPrefix(key, "upstream."); ok {
		return p.upstreamPlaceholder(name)
	}
	if name, ok := strings.CutPrefix(key, "header."); ok {
		values, ok := p.header[name]
		return strings.Join(values, ","), ok
	}

	hasResponse := p.status != 0
	hasEnded := p.totalDuration != 0
	switch key {
	case "status_code":
		return p.status, hasResponse
	case "status_text":
		return p.statusText, hasResponse
	case "retries":
		return p.exchange.AttemptProgress().Retries, hasEnded
	case "duration":
		return p.totalDuration, hasEnded
	case "duration_ms":
		return p.totalDuration.Seconds() * 1e3, hasEnded
	}
	return nil, false
}

// upstreamPlaceholder returns the value of {http.reverse_proxy.upstream.<key>}, and whether that value is known yet.
func (p *proxyPlaceholders) upstreamPlaceholder(key string) (any, bool) {
	attempt := p.exchange.AttemptProgress()
	address, err := caddy.ParseNetworkAddress(attempt.Address)
	if err != nil || attempt.Address == "" { // no upstream was available
		return nil, false
	}

	port := strconv.Itoa(int(address.StartPort))
	hasResponse := p.status != 0
	isBodyCopied := p.untilBodyCopied != 0
	switch key {
	case "address":
		return caddy.JoinNetworkAddress(address.Network, address.Host, port), true
	case "hostport":
		return address.JoinHostPort(0), true // 0 selects the first port of a range
	case "host":
		return address.Host, true
	case "port":
		return port, true
	case "requests":
		return attempt.Requests, true
	case "max_requests":
		return attempt.MaxRequests, true
	case "fails":
		return attempt.Fails, true
	case "latency":
		return p.latency, hasResponse
	case "latency_ms":
		return p.latency.Seconds() * 1e3, hasResponse
	case "duration":
		return p.untilBodyCopied, isBodyCopied
	case "duration_ms":
		return p.untilBodyCopied.Seconds() * 1e3, isBodyCopied
	}
	return nil, false
}
