package request

import (
	"net/http"
	"regexp"
	"strings"
)

// entityTag matches an entity tag in a list.
var entityTag = regexp.MustCompile(`(W/)?"[^"]*"`)

// RestoreIfMatch turns the tags in If-Match back into those of the upstream. Caddy's encode appends its coding to a
// strong ETag, as in "v1-gzip", but removes it only from If-None-Match. encodings are the codings that encode offers.
//
// If-Range keeps its suffix, because a range of the compressed body is not one of the upstream's.
func RestoreIfMatch(h http.Header, encodings []string) {
	if len(encodings) == 0 || h["If-Match"] == nil {
		return
	}

	list := strings.Join(h["If-Match"], ", ")
	restored := entityTag.ReplaceAllStringFunc(list, func(tag string) string { return restoreTag(tag, encodings) })
	if restored != list {
		h.Set("If-Match", restored)
	}
}

// restoreTag returns the tags that the upstream may have sent for one that a client has got.
func restoreTag(tag string, encodings []string) string {
	if strings.HasPrefix(tag, "W/") {
		return tag
	}

	for _, encoding := range encodings {
		start, hasSuffix := strings.CutSuffix(tag, "-"+encoding+`"`)
		switch {
		case !hasSuffix:
		case strings.HasSuffix(start, "-"): // Jetty appends --gzip when it compresses, and expects that back
			return tag + ", " + start + `"`
		default:
			return start + `"`
		}
	}
	return tag
}
