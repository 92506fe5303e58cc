package http1

import (
	"bufio"
	"bytes"
	"io"
	"net/http"
	"net/textproto"
	"strconv"
	"strings"

	"golang.org/x/net/http/httpguts"
)

// readResponse reads the header of an answer as [http.ReadResponse] does, which reads all that are not of the usual
// form.
func readResponse(r *bufio.Reader, req *http.Request) (*http.Response, error) {
	if res := usual(r, req); res != nil {
		return res, nil
	}
	return http.ReadResponse(r, req)
}

var headerEnd = []byte("\r\n\r\n")

// usual is the fast parser for the most common response header: one that is already buffered in full, is ASCII, and
// frames its body with a single Content-Length. For any other, it consumes nothing and returns nil.
func usual(r *bufio.Reader, req *http.Request) *http.Response {
	come, _ := r.Peek(r.Buffered()) //nolint:errcheck // it is there
	end := bytes.Index(come, headerEnd)
	if end < 0 || req.Method == http.MethodHead {
		return nil
	}
	first, lines, _ := strings.Cut(string(come[:end+2]), "\r\n")
	status, ok := strings.CutPrefix(first, "HTTP/1.1 ")
	code := statusCode(status)
	bodyless := code < 200 || code == http.StatusNoContent || code == http.StatusNotModified
	if !ok || bodyless || !readable(status) {
		return nil
	}
	header, length := fields(lines)
	if length < 0 {
		return nil
	}
	r.Discard(end + len(headerEnd)) //nolint:errcheck // it is there
	res := &http.Response{
		Status: status, StatusCode: code, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1,
		Header: header, ContentLength: length, Body: http.NoBody, Request: req,
	}
	if length > 0 {
		res.Body = &measured{r, length}
	}
	return res
}

// statusCode is the number that a status line has after the version, or -1.
func statusCode(status string) int {
	if len(status) < 3 || (len(status) > 3 && status[3] != ' ') {
		return -1
	}
	code := 0
	for _, c := range []byte(status[:3]) {
		if c < '0' || c > '9' {
			return -1
		}
		code = code*10 + int(c-'0')
	}
	return code
}

// fields reads the lines of a header. The length is that of the content, or -1 if the header is not of the usual form.
func fields(lines string) (_ http.Header, length int64) {
	count := strings.Count(lines, "\r\n")
	header := make(http.Header, count)
	all := make([]string, 0, count)
	length = -1
	for lines != "" {
		var line string
		line, lines, _ = strings.Cut(lines, "\r\n")
		name, value, _ := strings.Cut(line, ":")
		if len(name) == len(line) || !httpguts.ValidHeaderFieldName(name) || !readable(value) {
			return nil, -1
		}
		name = textproto.CanonicalMIMEHeaderKey(name)
		value = strings.Trim(value, " ")
		switch name {
		case "Transfer-Encoding", "Trailer", "Pragma":
			return nil, -1
		case "Connection":
			if value != "keep-alive" {
				return nil, -1
			}
		case "Content-Length":
			n, err := strconv.ParseUint(value, 10, 63)
			if err != nil || length >= 0 {
				return nil, -1
			}
			length = int64(n) //nolint:gosec // it has 63 bits
		}
		if before, again := header[name]; again {
			header[name] = append(before, value)
		} else {
			all = append(all, value)
			header[name] = all[len(all)-1 : len(all) : len(all)]
		}
	}
	return header, length
}

// readable tells whether a string has nothing but ASCII without control characters.
func readable(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f {
			return false
		}
	}
	return true
}

// measured is content of a known length.
type measured struct {
	r    *bufio.Reader
	left int64
}

// Read implements [io.Reader]. The end comes with the last bytes.
func (m *measured) Read(p []byte) (int, error) {
	if m.left == 0 {
		return 0, io.EOF
	}
	n, err := m.r.Read(p[:min(int64(len(p)), m.left)])
	m.left -= int64(n)
	switch {
	case m.left == 0 && err == nil:
		err = io.EOF
	case m.left > 0 && err == io.EOF: //nolint:errorlint // the end itself
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Close implements [io.Closer].
func (*measured) Close() error { return nil }
