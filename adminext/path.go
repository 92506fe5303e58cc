package adminext

import (
	"net/url"
	"slices"
	"strings"
)

// prefix is the first segment of every path.
const prefix = "dgate"

// splitPath splits the escaped path and decodes each segment once. An encoded slash or dot stays within its segment,
// so it names a resource that does not exist. ok is false for paths outside the prefix and for those with an empty
// segment, such as a trailing slash.
func splitPath(u *url.URL) (segments []string, ok bool) {
	raw := strings.Split(u.EscapedPath(), "/")
	if len(raw) < 2 || raw[0] != "" || raw[1] != prefix {
		return nil, false
	}
	raw = raw[2:]
	if len(raw) == 0 || len(raw) == 1 && raw[0] == "" {
		return nil, true // the banner, with and without the slash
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
