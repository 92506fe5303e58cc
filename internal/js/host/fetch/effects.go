package fetch

import (
	"errors"
	"net"
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/effects"
)

// doAndRecordEffect is client.Do. It tells the [effects.Log] of the script's request if the call may have an effect.
func doAndRecordEffect(client *http.Client, r *http.Request) (*http.Response, error) {
	log := effects.Of(r.Context())
	if log == nil || r.Method == http.MethodGet || r.Method == http.MethodHead || r.Method == http.MethodOptions {
		return client.Do(r)
	}

	// A redirect may follow a call that has been executed, so what comes of the next request proves nothing.
	wasRedirected := false
	watched := *client
	watched.CheckRedirect = func(next *http.Request, via []*http.Request) error {
		wasRedirected = true
		return client.CheckRedirect(next, via)
	}

	call := log.Begin()
	resp, err := watched.Do(r)
	if !wasRedirected && wasRefused(resp, err) {
		call.HadNoEffect()
	}
	return resp, err
}

// wasRefused reports whether a call has found no connection, or its server says that it has not executed it.
func wasRefused(resp *http.Response, err error) bool {
	if err == nil {
		return effects.IsRefusal(resp.StatusCode)
	}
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
