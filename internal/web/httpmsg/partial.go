package httpmsg

import "net/http"

// PartialHeaders are the headers of range requests and conditional requests.
var PartialHeaders = [...]string{
	"Range", "If-Range", "If-None-Match", "If-Modified-Since", "If-Match", "If-Unmodified-Since",
}

// MayGetPartialResponse reports whether the response to r may lack some or all of the body that a plain request would
// get. The preconditions of a write do not count, because they decide whether it happens.
func MayGetPartialResponse(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return r.Method == http.MethodHead || r.Header["Range"] != nil
	}
	for _, name := range PartialHeaders {
		if r.Header[name] != nil {
			return true
		}
	}
	return false
}
