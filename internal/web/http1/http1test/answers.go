// Package http1test has messages for tests that compare two ways of proxying.
package http1test

import (
	"regexp"
	"strings"
)

// Answers are valid and invalid responses that an upstream may send before it closes the connection.
var Answers = map[string]string{ //nolint:gosec // no secret is in here
	"a length":                   "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nX-A: 1\r\nx-a: 2\r\n\r\nhi",
	"no content":                 "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n",
	"a length with a sign":       "HTTP/1.1 200 OK\r\nContent-Length: +2\r\n\r\nhi",
	"a negative length":          "HTTP/1.1 200 OK\r\nContent-Length: -2\r\n\r\nhi",
	"a length of spaces":         "HTTP/1.1 200 OK\r\nContent-Length:  2 \r\n\r\nhi",
	"an empty length":            "HTTP/1.1 200 OK\r\nContent-Length: \r\n\r\nhi",
	"a length beyond all":        "HTTP/1.1 200 OK\r\nContent-Length: 99999999999999999999\r\n\r\nhi",
	"the length twice":           "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 2\r\n\r\nhi",
	"two lengths":                "HTTP/1.1 200 OK\r\nContent-Length: 2\r\nContent-Length: 1\r\n\r\nhi",
	"two lengths in a line":      "HTTP/1.1 200 OK\r\nContent-Length: 2, 2\r\n\r\nhi",
	"length and chunks":          "HTTP/1.1 200 OK\r\nContent-Length: 9\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
	"chunks":                     "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2;x=y\r\nhi\r\n1\r\n!\r\n0\r\n\r\n",
	"chunks that are gzip":       "HTTP/1.1 200 OK\r\nTransfer-Encoding: gzip, chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
	"chunks twice":               "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
	"chunks by HTTP/1.0":         "HTTP/1.0 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
	"a chunk of no size":         "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\nxx\r\n0\r\n\r\n",
	"a chunk that is too long":   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\nhi\r\n0\r\n\r\n",
	"chunks that break off":      "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n5\r\nwor",
	"an unknown encoding":        "HTTP/1.1 200 OK\r\nTransfer-Encoding: x\r\n\r\nhi",
	"announced trailers":         "HTTP/1.1 200 OK\r\nTrailer: X-Sum\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nX-Sum: 7\r\n\r\n",
	"trailers":                   "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\nX-Sum: 7\r\n\r\n",
	"a length as a trailer":      "HTTP/1.1 200 OK\r\nTrailer: Content-Length\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
	"until the end":              "HTTP/1.1 200 OK\r\n\r\n<html>hi",
	"until the end, HTTP/1.0":    "HTTP/1.0 200 OK\r\n\r\nhi",
	"HTTP/1.0, kept":             "HTTP/1.0 200 OK\r\nConnection: keep-alive\r\nContent-Length: 2\r\n\r\nhi",
	"the last on its connection": "HTTP/1.1 200 OK\r\nConnection: close, X-Hop\r\nX-Hop: 1\r\nContent-Length: 2\r\n\r\nhi",
	"204 with content":           "HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nhi",
	"304 with a length":          "HTTP/1.1 304 Not Modified\r\nContent-Length: 2\r\n\r\n",
	"early hints":                "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
	"100 and 102":                "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Processing\r\n\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
	"early hints alone":          "HTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n",
	"a status below all":         "HTTP/1.1 099 What\r\nContent-Length: 2\r\n\r\nhi",
	"a status beyond all":        "HTTP/1.1 999 What\r\nContent-Length: 2\r\n\r\nhi",
	"a long status":              "HTTP/1.1 2000 What\r\nContent-Length: 2\r\n\r\nhi",
	"another protocol unasked":   "HTTP/1.1 101 Switching Protocols\r\nConnection: upgrade\r\nUpgrade: x\r\n\r\nhi",
	"101 without a protocol":     "HTTP/1.1 101 Switching Protocols\r\n\r\nhi",
	"no reason":                  "HTTP/1.1 200\r\nContent-Length: 2\r\n\r\nhi",
	"another protocol":           "SSH-2.0-OpenSSH\r\n",
	"HTTP/2":                     "HTTP/2.0 200 OK\r\nContent-Length: 2\r\n\r\nhi",
	"nothing":                    "",
	"an empty line first":        "\r\nHTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi",
	"lines that end with LF":     "HTTP/1.1 200 OK\nContent-Length: 2\n\nhi",
	"a CR in a line":             "HTTP/1.1 200 OK\r\nX-A: 1\rX-B: 2\r\nContent-Length: 2\r\n\r\nhi",
	"a NUL in a value":           "HTTP/1.1 200 OK\r\nX-A: 1\x002\r\nContent-Length: 2\r\n\r\nhi",
	"a folded line":              "HTTP/1.1 200 OK\r\nX-A: 1\r\n 2\r\nContent-Length: 2\r\n\r\nhi",
	"a folded first line":        "HTTP/1.1 200 OK\r\n X-A: 1\r\nContent-Length: 2\r\n\r\nhi",
	"a line without colon":       "HTTP/1.1 200 OK\r\nX-A\r\nContent-Length: 2\r\n\r\nhi",
	"a space before the colon":   "HTTP/1.1 200 OK\r\nContent-Length : 2\r\n\r\nhi",
	"a name that is no token":    "HTTP/1.1 200 OK\r\nX(A: 1\r\nContent-Length: 2\r\n\r\nhi",
	"a header that breaks off":   "HTTP/1.1 200 OK\r\nContent-Len",
	"content that breaks off":    "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\nhi",
	"content that never begins":  "HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r\n",
	"more than the content":      "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nhi, and more",
	"a header beyond the limit": "HTTP/1.1 200 OK\r\nX-A: " + strings.Repeat("a", 20<<10) +
		"\r\nContent-Length: 2\r\n\r\nhi",
}

// Requests are raw requests, by method, from a client that closes its connection afterwards.
var Requests = map[string]string{
	"GET":  "GET /a%2Fb?c=d HTTP/1.1\r\nHost: example.com\r\nAccept: */*\r\nAccept: a\r\nConnection: close\r\n\r\n",
	"HEAD": "HEAD / HTTP/1.1\r\nHost: example.com\r\nUser-Agent: x\r\nConnection: close\r\n\r\n",
	"POST": "POST / HTTP/1.1\r\nHost: example.com\r\nContent-Type: a/b\r\nContent-Length: 5\r\nConnection: close\r\n\r\nhello",
}

var variableHeaders = regexp.MustCompile(`\r\n(Date: [^\r]*|Content-Type: text/[^\r]*; charset=utf-8)`)

// WithoutVariableHeaders removes from a raw response the headers that vary between runs: Date, and the Content-Type
// that a server sniffs if there is none. For a response of unknown length, whether it sniffs depends on the scheduler.
func WithoutVariableHeaders(response string) string {
	return variableHeaders.ReplaceAllString(response, "")
}
