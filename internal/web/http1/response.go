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

// readResponse reads the header of a response like [http.ReadResponse], to which it leaves every header that is not of
// the usual form.
func readResponse(r *bufio.Reader, req *http.Request) (*http.Response, error) {
	if res := readUsualResponse(r, req); res != nil {
		return res, nil
	}
	return http.ReadResponse(r, req)
}

var headerEnd = []byte("\r\n\r\n")

// readUsualResponse is the fast parser for the most common response header: one that is already buffered in full, is
// ASCII, and frames its body with a single Content-Length. For any other, it consumes nothing and returns nil.
func readUsualResponse(r *bufio.Reader, req *http.Request) *http.Response {
	buffered, _ := r.Peek(r.Buffered()) //nolint:errcheck // it is there
	end := bytes.Index(buffered, headerEnd)
	if end < 0 || req.Method == http.MethodHead {
		return nil
	}

	statusLine, lines, _ := strings.Cut(string(buffered[:end+2]), "\r\n") // with the CRLF of the last field
	status, ok := strings.CutPrefix(statusLine, "HTTP/1.1 ")
	code := parseStatusCode(status)
	bodyless := code < 200 || code == http.StatusNoContent || code == http.StatusNotModified
	if !ok || bodyless || !isPrintableASCII(status) {
		return nil
	}

	header, length := parseFields(lines)
	if length < 0 {
		return nil
	}

	r.Discard(end + len(headerEnd)) //nolint:errcheck // it is there
	res := &http.Response{
		Status:        status,
		StatusCode:    code,
		Proto:         "HTTP/1.1",
		ProtoMajor:    1,
		ProtoMinor:    1,
		Header:        header,
		ContentLength: length,
		Body:          http.NoBody,
		Request:       req,
	}
	if length > 0 {
		res.Body = &fixedLengthBody{r: r, remaining: length}
	}
	return res
}

// parseStatusCode returns the code at the start of a status such as "200 OK", or -1.
func parseStatusCode(status string) int {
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

// parseFields parses the lines of a header, and returns its Content-Length. That is -1 if it has none, or has anything
// that needs the full parser of net/http, such as a malformed line, chunked encoding or a second Content-Length.
func parseFields(lines string) (_ http.Header, length int64) {
	count := strings.Count(lines, "\r\n")
	header := make(http.Header, count)
	values := make([]string, 0, count) // one allocation for the values of all fields
	length = -1

	for lines != "" {
		var line string
		line, lines, _ = strings.Cut(lines, "\r\n")
		name, value, hasColon := strings.Cut(line, ":")
		if !hasColon || !httpguts.ValidHeaderFieldName(name) || !isPrintableASCII(value) {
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

		if earlier, repeated := header[name]; repeated {
			header[name] = append(earlier, value)
		} else {
			values = append(values, value)
			// The slice has no spare capacity, so that appending to this field cannot overwrite the next.
			header[name] = values[len(values)-1 : len(values) : len(values)]
		}
	}
	return header, length
}

// isPrintableASCII reports whether a string has only ASCII characters, and no control characters.
func isPrintableASCII(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] >= 0x7f {
			return false
		}
	}
	return true
}

// fixedLengthBody is a response body with a Content-Length.
type fixedLengthBody struct {
	r         *bufio.Reader
	remaining int64
}

// Read implements [io.Reader]. It returns [io.EOF] together with the last bytes.
func (b *fixedLengthBody) Read(p []byte) (int, error) {
	if b.remaining == 0 {
		return 0, io.EOF
	}

	n, err := b.r.Read(p[:min(int64(len(p)), b.remaining)])
	b.remaining -= int64(n)
	switch {
	case b.remaining == 0 && err == nil:
		err = io.EOF
	case b.remaining > 0 && err == io.EOF: //nolint:errorlint // the end itself
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Close implements [io.Closer].
func (*fixedLengthBody) Close() error { return nil }
