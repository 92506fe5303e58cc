package request

import (
	"net"
	"net/http"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// InProcessAddr is the remote address of a request from this process. As for a Unix socket, X-Forwarded-For omits it.
const InProcessAddr = "@"

// SetForwarded sets the X-Forwarded-* headers in h for the client's request r. It keeps the values from a trusted
// proxy. A request from this process adds no address.
func SetForwarded(h http.Header, r *http.Request) {
	client, _, _ := net.SplitHostPort(r.RemoteAddr)
	client, _, _ = strings.Cut(client, "%") // drops an IPv6 zone

	// The values of X-Forwarded-For, -Proto and -Host share one allocation.
	const forIndex, protoIndex, hostIndex = 0, 1, 2
	values := []string{forIndex: client, protoIndex: "http", hostIndex: r.Host}
	if r.TLS != nil {
		values[protoIndex] = "https"
	}

	if trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool); trusted {
		if prior := strings.Join(h["X-Forwarded-For"], ", "); prior != "" {
			values[forIndex] = prior
			if r.RemoteAddr != InProcessAddr {
				values[forIndex] += ", " + client
			}
		}
		// For the other two headers, the last value from the proxy wins.
		if proto := lastValueOf(h, "X-Forwarded-Proto"); proto != "" {
			values[protoIndex] = proto
		}
		if host := lastValueOf(h, "X-Forwarded-Host"); host != "" {
			values[hostIndex] = host
		}
	}

	// Each header gets one element of values, with no spare capacity, so that appending to it leaves the others alone.
	h["X-Forwarded-For"] = values[0:1:1]
	h["X-Forwarded-Proto"] = values[1:2:2]
	h["X-Forwarded-Host"] = values[2:3:3]
	if r.RemoteAddr == InProcessAddr && values[forIndex] == "" {
		delete(h, "X-Forwarded-For")
	}
}

// lastValueOf returns the last value of the header with a canonical name, or "".
func lastValueOf(h http.Header, name string) string {
	values := h[name]
	if len(values) == 0 {
		return ""
	}
	return values[len(values)-1]
}
