package cache

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dunglas/httpsfv"
)

// cacheControl maps the directives of a Cache-Control header, in lower case, to their values. If a directive is
// repeated, the first counts.
type cacheControl map[string]string

// parseCacheControl reads all lines of the header.
func parseCacheControl(lines []string) cacheControl {
	cc := cacheControl{}
	for _, line := range lines {
		for line != "" {
			var part string
			part, line = cutAtComma(line)
			name, value, _ := strings.Cut(part, "=")
			name = strings.ToLower(strings.TrimSpace(name))
			if _, seen := cc[name]; !seen && name != "" {
				cc[name] = strings.Trim(strings.TrimSpace(value), `"`)
			}
		}
	}
	return cc
}

// cutAtComma cuts a string at the first comma that is not in quotes.
func cutAtComma(text string) (before, after string) {
	quoted := false
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\' && quoted:
			i++
		case text[i] == '"':
			quoted = !quoted
		case text[i] == ',' && !quoted:
			return text[:i], text[i+1:]
		}
	}
	return text, ""
}

// hasAny reports whether any of the directives is present.
func (cc cacheControl) hasAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool {
		_, ok := cc[name]
		return ok
	})
}

// duration returns the value of a directive that counts seconds, and whether it is present. An invalid value is 0.
func (cc cacheControl) duration(name string) (value time.Duration, present bool) {
	text, present := cc[name]
	value, _ = parseSeconds(text)
	return value, present
}

// maxLifetime caps delta-seconds, as RFC 9111 recommends.
const maxLifetime = 1 << 31 * time.Second

// parseSeconds parses delta-seconds, such as the value of the header Age.
func parseSeconds(text string) (span time.Duration, ok bool) {
	if text == "" || strings.Trim(text, "0123456789") != "" {
		return 0, false
	}
	n, err := strconv.ParseInt(text, 10, 64)
	if err != nil || n > int64(maxLifetime/time.Second) { // only digits remain, so an error means overflow
		return maxLifetime, true
	}
	return time.Duration(n) * time.Second, true
}

// parseCDNCacheControl reads CDN-Cache-Control, a structured dictionary (RFC 9213). It returns nil if the header is
// absent, empty or invalid, also if a lifetime is not a number of seconds.
func parseCDNCacheControl(lines []string) cacheControl {
	if lines == nil {
		return nil
	}
	dictionary, err := httpsfv.UnmarshalDictionary(lines)
	if err != nil || len(dictionary.Names()) == 0 {
		return nil
	}

	cc := cacheControl{}
	for _, name := range dictionary.Names() {
		member, _ := dictionary.Get(name)
		item, _ := member.(httpsfv.Item)
		switch name {
		case "max-age", "s-maxage", "stale-while-revalidate", "stale-if-error":
			n, isInteger := item.Value.(int64)
			if !isInteger || n < 0 {
				return nil
			}
			cc[name] = strconv.FormatInt(n, 10)
		default:
			// A directive counts unless it is the boolean false.
			if set, isBoolean := item.Value.(bool); set || !isBoolean {
				cc[name] = ""
			}
		}
	}
	return cc
}
