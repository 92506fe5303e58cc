package proxy

import (
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/http/httpguts"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// addedFields is the usual number of header fields that proxying adds. Reserving them keeps the map from growing.
const addedFields = 9

// UpstreamHeader returns the header that the fast path sends upstream for r.
func UpstreamHeader(r *http.Request) http.Header {
	h := make(http.Header, len(r.Header)+addedFields)
	for name, values := range r.Header {
		if !isHopByHop(name) {
			h[name] = slices.Clip(values)
		}
	}
	for name := range request.NamesInConnectionHeader(r.Header) {
		h.Del(name)
	}

	if httpguts.HeaderValuesContainsToken(r.Header["Te"], "trailers") {
		h["Te"] = []string{"trailers"}
	}
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = []string{""} // net/http would send its own
	}

	setForwarded(h, r)
	h["Via"] = append(h["Via"], viaHeader(r.ProtoMajor, r.ProtoMinor))
	return h
}

// setForwarded sets the X-Forwarded-* headers in h for the client's request r. It keeps the values from a trusted
// proxy. A request from this process adds no address.
func setForwarded(h http.Header, r *http.Request) {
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
			if r.RemoteAddr != inProcessAddr {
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
	if r.RemoteAddr == inProcessAddr && values[forIndex] == "" {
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

// viaHeader returns the Via header for an HTTP version.
func viaHeader(major, minor int) string {
	if major == 1 && minor == 1 {
		return "1.1 Caddy"
	}
	return strconv.Itoa(major) + "." + strconv.Itoa(minor) + " Caddy"
}

// isHopByHop reports whether a proxy must drop a header. The list is the same as Caddy's.
func isHopByHop(name string) bool {
	switch name {
	case "Alt-Svc", "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

// copyEndToEndHeaders adds the headers of a response to another header, except those that concern only one connection.
func copyEndToEndHeaders(to, from http.Header) {
	// The values are copied, into one slice, so that later edits do not change the upstream's header, which
	// placeholders read.
	copied := make([]string, 0, len(from))

	var listedInConnection []string
	for name := range request.NamesInConnectionHeader(from) {
		if !strings.EqualFold(name, "Keep-Alive") { // the common case, which isHopByHop covers
			listedInConnection = append(listedInConnection, http.CanonicalHeaderKey(name))
		}
	}

	for name, values := range from {
		if isHopByHop(name) || slices.Contains(listedInConnection, name) {
			continue
		}

		first := len(copied)
		copied = append(copied, values...)
		if existing := to[name]; existing != nil {
			to[name] = append(existing, values...)
		} else if len(values) > 0 {
			to[name] = copied[first:len(copied):len(copied)] // capped, so that appends cannot reach the next header
		}
	}
}
