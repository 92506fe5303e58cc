package request

import (
	"net/http"
	"slices"
	"strings"
)

// CookieValues returns the values of the cookies with a name. Unlike [http.Request.CookiesNamed], it includes
// malformed ones, which an upstream may accept.
func CookieValues(r *http.Request, name string) (values []string) {
	for _, line := range r.Header["Cookie"] {
		for part := range strings.SplitSeq(line, ";") {
			if _, value, _ := strings.Cut(part, "="); cookieName(part) == name {
				values = append(values, strings.Trim(strings.TrimSpace(value), `"`))
			}
		}
	}
	return values
}

// cookieName returns the name of a name=value pair.
func cookieName(part string) string {
	name, _, _ := strings.Cut(part, "=")
	return strings.TrimSpace(name)
}

// DropCookies removes the cookies whose names match from a request, except for the first numToKeep of them.
func DropCookies(r *http.Request, numToKeep int, matches func(name string) bool) {
	var remaining []string
	for _, line := range r.Header["Cookie"] {
		line = RemoveElements(line, ";", func(part string) bool {
			if !matches(cookieName(part)) {
				return false
			}
			numToKeep--
			return numToKeep < 0
		})
		if line != "" {
			remaining = append(remaining, line)
		}
	}

	r.Header["Cookie"] = remaining
	if remaining == nil {
		delete(r.Header, "Cookie")
	}
}

// RemoveElements removes the matching elements from a list whose elements are joined by separator.
func RemoveElements(text, separator string, matches func(string) bool) string {
	remaining := slices.DeleteFunc(strings.Split(text, separator), matches)
	return strings.TrimSpace(strings.Join(remaining, separator))
}
