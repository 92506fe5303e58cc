package urlpath

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// Last returns the end of an escaped path that decodes to n bytes: for /a%20b and 2, that is %20b.
func Last(escaped string, n int) string {
	at := len(escaped)
	for ; n > 0 && at > 0; n-- {
		if at >= 3 && unit(escaped[at-3:]) == 3 {
			at -= 3
		} else {
			at--
		}
	}
	return escaped[at:]
}

// maxKept bounds how many segments [Respell] looks for: each costs a search.
const maxKept = 64

// Respell escapes a decoded path that was made of the path of u. Segments that are still there are
// written as they are in u, whatever is around them and in whatever letter case. So a name with an
// escaped slash stays one segment.
func Respell(u *url.URL, path string) string {
	before := u.EscapedPath()
	if path == u.Path || path == shown(u.Path) {
		return before
	}
	var kept []span
	tries := 0
	for segment := range strings.SplitSeq(before, "/") {
		value := shown(decode(segment))
		if segment == escape(value) {
			continue
		}
		tries++
		if tries > maxKept {
			break
		}
		if s, ok := locate(path, value, kept); ok {
			s.written = segment
			if path[s.start:s.end] != value { // the letter case differs
				s.written = strings.ReplaceAll(escape(path[s.start:s.end]), "/", "%2F")
			}
			kept = append(kept, s)
		}
	}
	slices.SortFunc(kept, func(a, b span) int { return a.start - b.start })
	var b strings.Builder
	at := 0
	for _, s := range kept {
		b.WriteString(escape(path[at:s.start]))
		b.WriteString(s.written)
		at = s.end
	}
	b.WriteString(escape(path[at:]))
	return b.String()
}

// span is a part of a path with how it is written.
type span struct {
	start, end int
	written    string
}

// locate finds a value between slashes in a path, outside of the spans that are taken.
func locate(path, value string, taken []span) (span, bool) {
	path = lower(path) + "/"
	value = "/" + lower(value) + "/"
	for from := 0; ; {
		i := strings.Index(path[from:], value)
		if i < 0 {
			return span{}, false
		}
		s := span{start: from + i + 1, end: from + i + len(value) - 1}
		if !slices.ContainsFunc(taken, func(t span) bool { return s.start < t.end && t.start < s.end }) {
			return s, true
		}
		from = s.start
	}
}

// lower is [strings.ToLower] for ASCII: it changes no length.
func lower(s string) string {
	b := []byte(s)
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// shown returns a text as scripts see it, with replacement characters for invalid UTF-8.
func shown(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return string([]rune(s))
}

// escape escapes a part of a decoded path.
func escape(part string) string {
	return (&url.URL{Path: "/" + part}).EscapedPath()[1:] // a "*" alone would be a target of its own
}
