package request

import (
	"net/http"
	"net/textproto"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// NamesInConnectionHeader yields the names that the Connection header lists.
func NamesInConnectionHeader(h http.Header) func(func(string) bool) {
	return func(yield func(string) bool) {
		for _, line := range h["Connection"] {
			for name := range strings.SplitSeq(line, ",") {
				name = textproto.TrimString(name)
				if name != "" && !yield(name) {
					return
				}
			}
		}
	}
}

// IsStream reports whether a response may never end: server-sent events, or one marked as incremental.
func IsStream(h http.Header) bool {
	kind, _, _ := strings.Cut(h.Get("Content-Type"), ";")
	return strings.EqualFold(strings.TrimSpace(kind), "text/event-stream") || caddyhttp.IsIncremental(h)
}

// hopByHop lists headers that apply to one connection, or are computed for each message.
var hopByHop = [...]string{
	"Connection", "Keep-Alive", "Proxy-Connection", "Proxy-Authenticate", "Proxy-Authentication-Info",
	"Te", "Trailer", "Transfer-Encoding", "Upgrade", "Age", "Content-Length",
}

// EndToEndHeader returns a copy of h without hop-by-hop headers, Age and Content-Length.
func EndToEndHeader(h http.Header) http.Header {
	h = h.Clone()
	for name := range NamesInConnectionHeader(h) {
		h.Del(name)
	}
	for _, name := range hopByHop {
		delete(h, name)
	}
	return h
}

// ForbidCaching changes the header of a response so that neither a browser nor a CDN stores it.
func ForbidCaching(header http.Header) {
	for name := range header {
		if strings.HasSuffix(name, "-Cache-Control") || name == "Surrogate-Control" || name == "X-Accel-Expires" {
			delete(header, name)
		}
	}

	header.Set("Cache-Control", "no-store")
	// A site's deferred header directive runs later still, but replaces only the canonical spelling.
	header[strings.ToLower("Cache-Control")] = []string{"private"}
}
