package fetch

import (
	"errors"
	"net"
	"net/http"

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
