package proxy

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strconv"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"

	"github.com/dgate-io/caddy-dgate/internal/gateway/upstream"
)

// RoundTrip implements [http.RoundTripper].
func (t *transports) RoundTrip(req *http.Request) (*http.Response, error) {
	x := upstream.ExchangeFrom(req.Context())
	if x == nil {
		return t.sendHealthCheck(req)
	}
	return t.send(req.Context(), x, req)
}

// send makes one attempt with ctx. It retains only the body and header of req.
func (t *transports) send(ctx context.Context, x *upstream.Exchange, req *http.Request) (*http.Response, error) {
	var retry bool
	res, err := x.Intercept()
	if res == nil && err == nil {
		credentials := x.Credentials()
		rt, failure := t.get(credentials.Transport(x.Target()))
		if failure != nil {
			return nil, finalError{failure}
		}
		out := x.UpstreamRequest(ctx, req)
		if res, err = rt.RoundTrip(credentials.Sign(out)); res != nil {
			res.Request = out // without the credential
		}
		_, dialFailed := errors.AsType[reverseproxy.DialError](err)
		retry, err = x.EndAttempt(req, res, err, dialFailed)
	}
	switch {
	case err == nil:
		markResponded(ctx)
		return res, nil
	case retry: // the exchange keeps the response, if there is one
		return nil, reverseproxy.NewDialError(err) // Caddy retries dial errors for every method
	}
	status := http.StatusGatewayTimeout
	if x.Stalled() {
		status = http.StatusRequestTimeout // only passive health checks see it
	}
	if res != nil {
		status = res.StatusCode
		res.Body.Close() //nolint:errcheck // the response is discarded
	}
	if t.service != nil && x.Final() {
		placeholder := *req
		return finalResponse(&placeholder, status), nil
	}
	return nil, finalError{err}
}

// sendHealthCheck sends the request of an active health check. Only the upstream's own address gets the credential; a
// check on another port gets the client certificate.
func (t *transports) sendHealthCheck(req *http.Request) (*http.Response, error) {
	di, _ := reverseproxy.GetDialInfo(req.Context())
	target := t.service.healthCheckTarget(di)
	if target == nil {
		return nil, fmt.Errorf("%s is not an upstream of the service", di.Address)
	}
	var credentials *upstream.Credentials
	own := req.URL.Host == target.Dial
	if own || req.Response == nil {
		// Without them the check is sent anyway: a missing secret is reported elsewhere, and is no fault of the upstream.
		credentials, _ = target.Credentials(req.Context())
	}
	rt, err := t.get(credentials.Transport(target))
	if err != nil {
		return nil, err
	}
	out := req.Clone(req.Context())
	out.URL.Scheme = target.Scheme
	if req.Host == req.URL.Host { // the check does not set a Host header
		out.Host = target.Host
	}
	sent := out
	if own {
		sent = credentials.Sign(out)
	}
	res, err := rt.RoundTrip(sent)
	if err != nil {
		if !errors.Is(err, context.Canceled) { // as when the service is updated
			target.Checked(err.Error(), false)
		}
		return nil, err
	}
	res.Request = out
	target.Checked("status "+strconv.Itoa(res.StatusCode), own)
	return res, nil
}

// finalError is an error that must not be retried. It hides dial errors from Caddy, but exposes timeouts and client
// disconnects.
type finalError struct{ err error }

func (f finalError) Error() string { return f.err.Error() }

// Timeout makes Caddy respond with 504.
func (f finalError) Timeout() bool {
	ne, ok := errors.AsType[net.Error](f.err)
	return ok && ne.Timeout()
}

// Temporary implements [net.Error].
func (f finalError) Temporary() bool { return false }

// Is makes Caddy log 499 for a client that disconnected.
func (f finalError) Is(target error) bool {
	return target == context.Canceled && errors.Is(f.err, context.Canceled) //nolint:errorlint // an Is method compares its target directly
}

var (
	_ http.RoundTripper = (*transports)(nil)
	_ net.Error         = finalError{}
)
