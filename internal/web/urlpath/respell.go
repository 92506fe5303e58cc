package urlpath

import (
	"net/url"
	"slices"
	"strings"
	"unicode/utf8"
)

// EscapedSuffix returns the end of an escaped path that decodes to n bytes: for /a%20b and 2, that is %20b.
func EscapedSuffix(escaped string, n int) string {
	start := len(escaped)
	for ; n > 0 && start > 0; n-- {
		if start >= 3 && encodedLen(escaped[start-3:]) == 3 {
			start -= 3
		} else {
			start--
		}
	}
	return escaped[start:]
}

// maxRespelled bounds how many segments [EscapeKeepingSpelling] looks for, because each costs a search.
const maxRespelled = 64

// EscapeKeepingSpelling escapes a decoded path that was derived from the path of u, for example by a rewrite. Segments
// of u that are still present keep their original escapes, wherever they now are and in whatever letter case. So if u
// has /files/a%2Fb, the path /v2/a/b becomes /v2/a%2Fb, and the name stays one segment.
func EscapeKeepingSpelling(u *url.URL, path string) string {
	original := u.EscapedPath()
	before := toValidUTF8(u.Path)
	if path == u.Path || path == before {
		return original
	}

	// Find the segments whose original spelling differs from the default one.
	var spans []span
	searches := 0
	offset := 0 // of the next segment in before
	for segment := range strings.SplitSeq(original, "/") {
		value := toValidUTF8(decode(segment))
		place := span{start: offset, end: offset + len(value)}
		offset = place.end + len("/")
		if segment == escape(value) {
			continue
		}

		searches++
		if searches > maxRespelled {
			break
		}
		s, found := locateByNeighbors(path, before, place)
		if !found || s.overlapsAny(spans) {
			s, found = locateSegment(path, value, spans)
		}
		if found {
			s.escaped = segment
			if path[s.start:s.end] != value { // the letter case differs
				s.escaped = strings.ReplaceAll(escape(path[s.start:s.end]), "/", "%2F")
			}
			spans = append(spans, s)
		}
	}
	return escapeAround(path, spans)
}

// escapeAround escapes a decoded path in the default way, except for the spans, which have their own spelling. It sorts
// the spans, which must not overlap.
func escapeAround(path string, spans []span) string {
	slices.SortFunc(spans, func(a, b span) int { return a.start - b.start })
	var b strings.Builder
	written := 0 // how much of path has been written
	for _, s := range spans {
		b.WriteString(escape(path[written:s.start]))
		b.WriteString(s.escaped)
		written = s.end
	}
	b.WriteString(escape(path[written:]))
	return b.String()
}

// span is a part of a decoded path, with its escaped form.
type span struct {
	start, end int
	escaped    string
}

func (s span) overlapsAny(others []span) bool {
	return slices.ContainsFunc(others, func(other span) bool { return s.start < other.end && other.start < s.end })
}

// locateByNeighbors finds the segment at a place of before in path, if all that follows it or all that precedes it is
// unchanged. Its text alone may mislead: in /a/b/a%2Fb, it also comes earlier.
func locateByNeighbors(path, before string, place span) (span, bool) {
	if strings.HasSuffix(path, "/"+before[place.start:]) {
		shift := len(path) - len(before)
		return span{start: place.start + shift, end: place.end + shift}, true
	}
	return place, strings.HasPrefix(path+"/", before[:place.end]+"/")
}

// locateSegment finds a value between slashes in a path, ignoring the case of ASCII letters, outside of the spans that
// are taken.
func locateSegment(path, value string, taken []span) (span, bool) {
	path = lowerASCII(path) + "/"
	value = "/" + lowerASCII(value) + "/"

	for from := 0; ; {
		i := strings.Index(path[from:], value)
		if i < 0 {
			return span{}, false
		}
		s := span{start: from + i + 1, end: from + i + len(value) - 1}
		if !s.overlapsAny(taken) {
			return s, true
		}
		from = s.start
	}
}

// lowerASCII is like [strings.ToLower] for ASCII letters only, so it never changes the length.
func lowerASCII(s string) string {
	b := []byte(s)
	for i, c := range b {
		if c >= 'A' && c <= 'Z' {
			b[i] = c + 'a' - 'A'
		}
	}
	return string(b)
}

// toValidUTF8 returns a text as scripts see it, with replacement characters for invalid UTF-8.
func toValidUTF8(s string) string {
	if utf8.ValidString(s) {
		return s
	}
	return string([]rune(s))
}

// escape escapes a part of a decoded path.
func escape(part string) string {
	return (&url.URL{Path: "/" + part}).EscapedPath()[1:] // without the slash, a lone "*" would be treated specially
}
