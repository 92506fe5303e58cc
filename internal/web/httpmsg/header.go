package httpmsg

import (
	"cmp"
	"net/http"
	"strconv"
	"strings"
)

// DropUnreadableEncodings removes from Accept-Encoding the content codings that responseModifier cannot read. Usually
// there are none, and the header, which may be signed, stays as it is.
func DropUnreadableEncodings(h http.Header) {
	kept := make([]string, 0, 8)
	removed := false
	for _, line := range h["Accept-Encoding"] {
		for item := range strings.SplitSeq(line, ",") {
			coding, _, _ := strings.Cut(item, ";")
			switch strings.ToLower(strings.TrimSpace(coding)) {
			case "gzip", "x-gzip", "deflate", "br", "zstd", "identity":
				kept = append(kept, strings.TrimSpace(item))
			default:
				removed = true
			}
		}
	}
	if removed {
		h["Accept-Encoding"] = []string{cmp.Or(strings.Join(kept, ", "), "identity")}
	}
}

// AcceptsGzip reports whether Accept-Encoding allows gzip.
func AcceptsGzip(h http.Header) bool {
	for _, line := range h["Accept-Encoding"] {
		for item := range strings.SplitSeq(line, ",") {
			coding, weight, _ := strings.Cut(strings.ReplaceAll(item, " ", ""), ";")
			if strings.EqualFold(coding, "gzip") {
				q, err := strconv.ParseFloat(strings.TrimPrefix(weight, "q="), 64)
				return weight == "" || (err == nil && q > 0)
			}
		}
	}
	return false
}

// IsCompressed reports whether Content-Encoding names a coding that changes the body.
func IsCompressed(h http.Header) bool {
	for _, line := range h["Content-Encoding"] {
		for coding := range strings.SplitSeq(line, ",") {
			switch strings.ToLower(strings.TrimSpace(coding)) {
			case "", "identity", "utf-8": // Java clients often put the charset here
			default:
				return true
			}
		}
	}
	return false
}

// ContentLength returns the value of Content-Length, or -1.
func ContentLength(h http.Header) int64 {
	n, err := strconv.ParseInt(h.Get("Content-Length"), 10, 64)
	if err != nil || n < 0 {
		return -1
	}
	return n
}

// IsWebSocketConnect reports whether a request opens a WebSocket over HTTP/2 or HTTP/3: a CONNECT whose body is the
// client's side of the WebSocket.
func IsWebSocketConnect(r *http.Request) bool {
	if r.Method != http.MethodConnect {
		return false
	}
	overHTTP2 := r.ProtoMajor == 2 && r.Header.Get(":protocol") == "websocket"
	overHTTP3 := r.ProtoMajor == 3 && r.Proto == "websocket"
	return overHTTP2 || overHTTP3
}

// Method returns the method of a request as routes, policies and modules see it: a WebSocket is a GET in every version
// of HTTP.
func Method(r *http.Request) string {
	if IsWebSocketConnect(r) {
		return http.MethodGet
	}
	return r.Method
}
