package httpmsg

import (
	"net/http"
	"strings"
)

// TrailersIn returns the trailers that a handler has set in its response's header, whether or not it has announced
// them. The result shares its values with header.
func TrailersIn(header http.Header) http.Header {
	trailers := http.Header{}
	for _, line := range header["Trailer"] {
		for name := range strings.SplitSeq(line, ",") {
			name = http.CanonicalHeaderKey(strings.TrimSpace(name))
			if values := header[name]; values != nil {
				trailers[name] = values
			}
		}
	}
	for prefixed, values := range header {
		if name, ok := strings.CutPrefix(prefixed, http.TrailerPrefix); ok && values != nil {
			trailers[name] = values
		}
	}
	return trailers
}

// WriteTrailers sends trailers that have not been announced. Call it after the body.
func WriteTrailers(w http.ResponseWriter, trailers http.Header) {
	if len(trailers) == 0 {
		return
	}

	_ = http.NewResponseController(w).Flush() // or the response could get a length, which excludes trailers
	for name, values := range trailers {
		w.Header()[http.TrailerPrefix+name] = values
	}
}
