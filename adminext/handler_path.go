package adminext

import (
	"net/url"
	"slices"
	"strings"
)

// pathPrefix is the first segment of every path.
const pathPrefix = "dgate"

// splitPath returns the URL-decoded path segments after /dgate. The path is split before it is decoded, so an encoded
// slash or dot cannot lead to a different endpoint. ok is false if the path is outside /dgate or has an empty segment,
// such as the one after a trailing slash.
func splitPath(u *url.URL) (segments []string, ok bool) {
	raw := strings.Split(u.EscapedPath(), "/")
	if len(raw) < 2 || raw[0] != "" || raw[1] != pathPrefix {
		return nil, false
	}

	raw = raw[2:]
	if len(raw) == 0 || (len(raw) == 1 && raw[0] == "") {
		return nil, true // /dgate or /dgate/
	}

	for _, escaped := range raw {
		segment, err := url.PathUnescape(escaped)
		if err != nil || segment == "" {
			return nil, false
		}
		segments = append(segments, segment)
	}
	return segments, true
}

// pathEquals reports whether segments equals want.
func pathEquals(segments []string, want ...string) bool { return slices.Equal(segments, want) }
