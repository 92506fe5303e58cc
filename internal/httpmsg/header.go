package httpmsg

import (
	"net/http"
	"strconv"
	"strings"
)

// AcceptReadable limits Accept-Encoding to a content coding that responseModifier can read.
func AcceptReadable(h http.Header) {
	if AcceptsGzip(h) {
		h["Accept-Encoding"] = []string{"gzip"}
	} else {
		h["Accept-Encoding"] = []string{"identity"}
	}
}

// AcceptsGzip reports whether Accept-Encoding allows gzip.
func AcceptsGzip(h http.Header) bool {
	for _, line := range h["Accept-Encoding"] {
		for item := range strings.SplitSeq(line, ",") {
			coding, weight, _ := strings.Cut(strings.ReplaceAll(item, " ", ""), ";")
			if strings.EqualFold(coding, "gzip") {
				q, err := strconv.ParseFloat(strings.TrimPrefix(weight, "q="), 64)
				return weight == "" || err == nil && q > 0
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

// Connects reports whether a request opens a WebSocket over HTTP/2 or HTTP/3: a CONNECT whose body is the client's side
// of the WebSocket.
func Connects(r *http.Request) bool {
	return r.Method == http.MethodConnect &&
		(r.ProtoMajor == 2 && r.Header.Get(":protocol") == "websocket" || r.ProtoMajor == 3 && r.Proto == "websocket")
}

// Method is that of a request as routes, policies and modules see it: a WebSocket is a GET in every version of HTTP.
func Method(r *http.Request) string {
	if Connects(r) {
		return http.MethodGet
	}
	return r.Method
}
