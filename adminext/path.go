package adminext

import (
	"net/url"
	"slices"
	"strings"
)

// prefix is the first segment of every path.
const prefix = "dgate"

// splitPath returns the path segments after the prefix, each decoded once. An encoded slash or dot stays within its
// segment, so it can only name a nonexistent resource. ok is false if the path is outside the prefix or has an empty
// segment, as after a trailing slash.
func splitPath(u *url.URL) (segments []string, ok bool) {
	raw := strings.Split(u.EscapedPath(), "/")
	if len(raw) < 2 || raw[0] != "" || raw[1] != prefix {
		return nil, false
	}
	raw = raw[2:]
	if len(raw) == 0 || len(raw) == 1 && raw[0] == "" {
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
