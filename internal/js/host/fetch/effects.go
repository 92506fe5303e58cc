package fetch

import (
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/effects"
)

// ServiceTransport is the transport of a service. Its retryOn declares whether 503 means that a request was not
// executed.
type ServiceTransport interface {
	http.RoundTripper
	RetryOn() []int
}

// effectRecorder tells the [effects.Log] of the script's request of each round trip that may have an effect.
type effectRecorder struct{ transport http.RoundTripper }

// RoundTrip implements [http.RoundTripper].
func (t effectRecorder) RoundTrip(r *http.Request) (*http.Response, error) {
	log := effects.Of(r.Context())
	if log == nil || r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions {
		return t.transport.RoundTrip(r)
	}

	call := log.Begin()
	resp, err := t.transport.RoundTrip(r)
	if t.wasRefused(resp, err) {
		call.HadNoEffect()
	}
	return resp, err
}

// wasRefused reports whether a call has found no connection, or its server says that it has not executed it.
func (t effectRecorder) wasRefused(resp *http.Response, err error) bool {
	if err != nil {
		return isDialError(err)
	}

	var retryOn []int
	if service, ok := t.transport.(ServiceTransport); ok {
		retryOn = service.RetryOn()
	}
	return effects.IsRefusal(resp, retryOn)
}

func isDialError(err error) bool {
	failed, ok := errors.AsType[*net.OpError](err)
	return ok && failed.Op == "dial"
}

// withoutResend returns a request that [http.Transport] sends only once, if the script's request has to be executed at
// most once. That transport resends a POST with an idempotency key after a reused connection is lost, although the
// server may not honor the key. It has no option for that, but looks only for the canonical names.
func withoutResend(r *http.Request) *http.Request {
	if effects.Of(r.Context()) == nil {
		return r
	}

	r = r.Clone(r.Context())
	for _, name := range []string{"Idempotency-Key", "X-Idempotency-Key"} {
		if values, ok := r.Header[name]; ok {
			delete(r.Header, name)
			r.Header[strings.ToLower(name)] = values
		}
	}
	return r
}
