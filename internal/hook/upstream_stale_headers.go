package hook

import (
	"net/http"
	"slices"
)

// bodyHeaderNames lists the headers that become stale when a script replaces the body. Even weak validators, such as
// Last-Modified, become stale: they promise that a cached copy is equivalent, but the script may generate a different
// body for each client.
var bodyHeaderNames = [...]string{
	"Etag", "Last-Modified", "Content-Range", "Accept-Ranges", "Content-Md5", "Digest", "Content-Digest", "Repr-Digest",
}

// bodyHeaders holds the original values of the headers that describe a response body.
type bodyHeaders struct {
	length []string
	values [len(bodyHeaderNames)][]string // in the order of bodyHeaderNames
}

func bodyHeadersOf(h http.Header) bodyHeaders {
	original := bodyHeaders{length: h["Content-Length"]}
	for i, name := range bodyHeaderNames {
		original.values[i] = h[name]
	}
	return original
}

// restoreLength restores the original Content-Length, in case a script changed the header without replacing the body.
func (b *bodyHeaders) restoreLength(h http.Header) {
	if b.length == nil {
		delete(h, "Content-Length")
	} else {
		h["Content-Length"] = b.length
	}
}

// dropStale removes the headers that describe the original body, except those that a script has changed.
func (b *bodyHeaders) dropStale(h http.Header) {
	for i, name := range bodyHeaderNames {
		if original := b.values[i]; len(original) > 0 && slices.Equal(original, h[name]) {
			delete(h, name)
		}
	}
}

// encodingHeaderNames lists the request headers that apply only to the body as the client encoded it.
var encodingHeaderNames = [...]string{"Content-Encoding", "Content-Md5", "Digest", "Content-Digest", "Repr-Digest"}

// encodingHeadersOf returns a copy of the headers in encodingHeaderNames.
func encodingHeadersOf(h http.Header) http.Header {
	found := http.Header{}
	for _, name := range encodingHeaderNames {
		if values := h[name]; values != nil {
			found[name] = slices.Clone(values)
		}
	}
	return found
}

// deleteEncodingHeaders removes the headers in encodingHeaderNames.
func deleteEncodingHeaders(h http.Header) {
	for _, name := range encodingHeaderNames {
		delete(h, name)
	}
}
