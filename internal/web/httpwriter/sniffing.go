package httpwriter

import (
	"net/http"
	"reflect"
)

const (
	// opaqueType is the media type of a body that nothing is known about.
	opaqueType = "application/octet-stream"

	// encodePackage has the response writer of Caddy's encode directive, whose type is not exported.
	encodePackage = "github.com/caddyserver/caddy/v2/modules/caddyhttp/encode"
)

// SniffingPreventer is a response writer that calls [PreventSniffingByEncode] for the writers that it wraps. Inner
// handlers leave that to it, so that those in between can still give the response a better type.
type SniffingPreventer interface{ PreventsSniffingByEncode() }

// PreventSniffingByEncode gives a response with X-Content-Type-Options an opaque type if Caddy's encode directive
// would guess its type. Unlike net/http, encode takes a Content-Type without values for a missing one. Call it before
// w.WriteHeader. header is that of w, or one that is about to be added to it.
func PreventSniffingByEncode(w http.ResponseWriter, status int, header http.Header) {
	if firstValue(header, "Content-Type") != "" {
		return
	}

	earlier := w.Header()
	forbidsSniffing := header["X-Content-Type-Options"] != nil || earlier["X-Content-Type-Options"] != nil
	if forbidsSniffing && firstValue(earlier, "Content-Type") == "" && mayHaveBody(status, header) && reachesEncode(w) {
		header["Content-Type"] = []string{opaqueType}
	}
}

func firstValue(h http.Header, name string) string {
	if values := h[name]; len(values) > 0 {
		return values[0]
	}
	return ""
}

func mayHaveBody(status int, header http.Header) bool {
	statusAllowsBody := status >= http.StatusOK && status != http.StatusNoContent && status != http.StatusNotModified
	return statusAllowsBody && firstValue(header, "Content-Length") != "0"
}

// reachesEncode reports whether w is or wraps the writer of encode, without a [SniffingPreventer] in between.
func reachesEncode(w http.ResponseWriter) bool {
	for {
		if t := reflect.TypeOf(w); t.Kind() == reflect.Pointer && t.Elem().PkgPath() == encodePackage {
			return true
		}

		_, prevents := w.(SniffingPreventer)
		wrapper, wraps := w.(interface{ Unwrap() http.ResponseWriter })
		if prevents || !wraps {
			return false
		}
		w = wrapper.Unwrap()
	}
}
