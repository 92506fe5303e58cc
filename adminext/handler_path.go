package adminext

import (
	"net/url"
	"slices"
	"strings"
)

// prefix is the first segment of every path.
const prefix = "dgate"

// splitPath returns the URL-decoded path segments after /dgate. The path is split before it is decoded, so an encoded
// slash or dot cannot lead to a different endpoint. ok is false if the path is outside /dgate or has an empty segment,
// such as the one after a trailing slash.
func splitPath(u *url.URL) (segments []string, ok bool) {
	raw := strings.Split(u.EscapedPath(), "/")
	if len(raw) < 2 || raw[0] != "" || raw[1] != prefix {
		return nil, false
	}
	raw = raw[2:]
	if len(raw) == 0 || (len(raw) == 1 && raw[0] == "") {
		return nil, true // /dgate or /dgate/
	}
	for _, r := range raw {
		s, err := url.PathUnescape(r)
		if err != nil || s == "" {
			return nil, false
		}
		segments = append(segments, s)
	}
	return segments, true
}

// has reports whether segments equals want.
func has(segments []string, want ...string) bool { return slices.Equal(segments, want) }
