package urlpath

import (
	"strconv"
	"strings"
)

// HasDotSegments reports whether an escaped path has a segment that is "." or "..".
func HasDotSegments(path string) bool { return hasDotSegment(path, 1) }

// GoesUp reports whether an escaped path has a segment that is "..".
func GoesUp(path string) bool { return hasDotSegment(path, 2) }

// hasDotSegment reports whether a path has a dot segment with at least the given number of dots.
func hasDotSegment(path string, minDots int) bool {
	for rest := path; rest != ""; {
		i := strings.IndexByte(rest, '/')
		if i < 0 {
			return countDots(rest) >= minDots
		}
		if countDots(rest[:i]) >= minDots {
			return true
		}
		rest = rest[i+1:]
	}
	return false
}

// countDots returns 1 for the segment ".", 2 for "..", and 0 for any other. "%2e" counts as a dot, because upstreams
// may read it as one.
func countDots(segment string) int {
	n := 0
	for segment != "" {
		switch {
		case segment[0] == '.':
			segment = segment[1:]
		case len(segment) >= 3 && segment[0] == '%' && segment[1] == '2' && segment[2]|0x20 == 'e': // "%2e" or "%2E"
			segment = segment[3:]
		default:
			return 0
		}

		n++
		if n > 2 {
			return 0
		}
	}
	return n
}

// Clean resolves dot segments in an escaped path that begins with a slash. Everything else stays:
// escapes, empty segments and a slash at the end.
func Clean(path string) string {
	if !HasDotSegments(path) {
		return path
	}

	segments := strings.Split(path[1:], "/")
	out := segments[:0] // filtered in place
	for i, segment := range segments {
		dots := countDots(segment)
		if dots == 0 {
			out = append(out, segment)
			continue
		}

		if dots == 2 && len(out) > 0 { // ".." removes the previous segment
			out = out[:len(out)-1]
		}
		if i == len(segments)-1 { // "/a/." and "/a/b/.." become "/a/"
			out = append(out, "")
		}
	}
	return "/" + strings.Join(out, "/")
}

// HasHiddenDots reports whether an escaped path has a dot segment in any of its [Readings], the paths that servers may
// take it for. That includes one that ends in ;parameters, or is delimited by an encoded slash or backslash. It
// allocates nothing.
func HasHiddenDots(escaped string) bool {
	start := 0 // of the segment, or -1 within the ;parameters of a segment
	for i := 0; i < len(escaped); i++ {
		charStart := i
		c := escaped[i]
		if c == '%' && i+2 < len(escaped) {
			if decoded, err := strconv.ParseUint(escaped[i+1:i+3], 16, 8); err == nil {
				c = byte(decoded)
				i += 2
			}
		}

		if c != '/' && c != '\\' && c != ';' {
			continue
		}
		if start >= 0 && countDots(escaped[start:charStart]) > 0 {
			return true
		}
		start = i + 1
		if c == ';' {
			start = -1
		}
	}
	return start >= 0 && countDots(escaped[start:]) > 0
}
