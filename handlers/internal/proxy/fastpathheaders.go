package proxy

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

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

	request.SetForwarded(h, r)
	h["Via"] = append(h["Via"], viaHeader(r.ProtoMajor, r.ProtoMinor))
	return h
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
