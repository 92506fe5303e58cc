package urlpath

import (
	"slices"
	"strings"
)

// maxReadings bounds the work for one path.
const maxReadings = 64

// HasAmbiguousSegments reports whether servers may disagree about the segments of an escaped path without dot segments.
// It allocates nothing. If it is false, [Readings] has nothing to add.
func HasAmbiguousSegments(escaped string) bool {
	for i := range len(escaped) {
		switch rest := escaped[i+1:]; escaped[i] {
		case ';':
			return true
		case '/':
			if rest != "" && rest[0] == '/' {
				return true
			}
		case '%':
			switch rest[:min(2, len(rest))] { // an encoded slash, backslash or semicolon
			case "2F", "2f", "5C", "5c", "3B", "3b":
				return true
			}
		}
	}
	return false
}

//nolint:gochecknoglobals // they never change
var (
	slashes     = strings.NewReplacer("%2F", "/", "%2f", "/")
	backslashes = strings.NewReplacer("%5C", "/", "%5c", "/")
	semicolons  = strings.NewReplacer("%3B", ";", "%3b", ";")
)

// Readings returns an escaped path, followed by every path that servers may take it for. A server, or a chain of them,
// may do any of these in any order: decode %2F, treat a backslash as a slash, merge slashes, and ignore ;parameters.
// complete is false if there are too many readings, or if one of them would have a dot segment, as with /a/..%2Fb.
func Readings(escaped string) (readings []string, complete bool) {
	transforms := []func(string) string{
		slashes.Replace, backslashes.Replace, semicolons.Replace, mergeSlashes, dropAllParams, cutAtParams,
	}

	readings = []string{escaped}
	if HasHiddenDots(escaped) {
		return readings, false
	}
	if strings.HasPrefix(escaped, "//") { // a URL parser takes the first segment for a host
		_, path, _ := strings.Cut(strings.TrimLeft(escaped, "/"), "/")
		if path != "" {
			readings = append(readings, "/"+path)
		}
	}

	// The list grows while it is traversed, until no transformation yields a new path.
	for i := 0; i < len(readings); i++ {
		for _, transform := range transforms {
			next := transform(readings[i])
			if slices.Contains(readings, next) {
				continue
			}
			if len(readings) == maxReadings {
				return readings, false
			}
			readings = append(readings, next)
		}
	}
	return readings, true
}

func mergeSlashes(path string) string {
	for strings.Contains(path, "//") {
		path = strings.ReplaceAll(path, "//", "/")
	}
	return path
}

// dropAllParams removes the parameters of each segment, as servlet containers do.
func dropAllParams(path string) string {
	if !strings.Contains(path, ";") {
		return path
	}

	var b strings.Builder
	for segment := range strings.SplitSeq(path[1:], "/") {
		name, _, _ := strings.Cut(segment, ";")
		b.WriteByte('/')
		b.WriteString(name)
	}
	return b.String()
}

// cutAtParams treats a semicolon like the question mark before a query.
func cutAtParams(path string) string {
	path, _, _ = strings.Cut(path, ";")
	return path
}
