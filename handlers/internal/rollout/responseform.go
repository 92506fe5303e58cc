package rollout

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// responseForm describes which part of a response a request asks for, and in which encodings. Two routes may forward
// the same request in different forms, because a route whose hooks read responses asks for an encoding that they can
// decode. That difference matters only if it would have changed the upstream's response.
type responseForm struct {
	isHead         bool     // without the body
	partialHeaders []string // the values of the range and conditional headers
	acceptEncoding string
}

func responseFormOf(r *http.Request) responseForm {
	form := responseForm{
		isHead:         r.Method == http.MethodHead,
		acceptEncoding: strings.Join(r.Header["Accept-Encoding"], ","),
	}
	for _, name := range httpmsg.PartialHeaders {
		form.partialHeaders = append(form.partialHeaders, r.Header.Get(name))
	}
	return form
}

// satisfies reports whether res, the response to a request of form f, is also valid for a request of form wanted.
func (f responseForm) satisfies(res *http.Response, wanted responseForm) bool {
	switch res.StatusCode {
	case http.StatusPartialContent, http.StatusRequestedRangeNotSatisfiable, http.StatusNotModified,
		http.StatusPreconditionFailed:
		if !slices.Equal(f.partialHeaders, wanted.partialHeaders) {
			return false
		}
	}

	coding := res.Header.Get("Content-Encoding")
	decodable := coding == "" || f.acceptEncoding == wanted.acceptEncoding ||
		strings.Contains(wanted.acceptEncoding, coding)
	return f.isHead == wanted.isHead && decodable
}
