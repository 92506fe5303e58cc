package weburl

import (
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/nationallibraryofnorway/whatwg-url/url"
)

// The parser takes time quadratic in the length of the authority and in the number of path segments, and cannot be
// interrupted. URLs are untrusted input, so these sizes are limited.
const (
	maxURL       = 1 << 20 // bytes
	maxAuthority = 2 << 10 // bytes: credentials, host and port
	maxSegments  = 2000    // path segments
)

// parser returns a whatwg-url parser that also percent-encodes ^ in paths, as the current URL standard requires.
var parser = sync.OnceValue(func() url.Parser {
	return url.NewParser(url.WithPathPercentEncodeSet(url.PathPercentEncodeSet.Set('^')))
})

// parseURL parses a URL, relative to base if hasBase is set.
func parseURL(text, base string, hasBase bool) (*url.Url, error) {
	if err := CheckSize(text); err != nil {
		return nil, err
	}
	if !hasBase {
		return parser().Parse(text)
	}

	if base == "" {
		return nil, errors.New("the base is empty")
	}
	if err := CheckSize(base); err != nil {
		return nil, err
	}
	return parser().ParseRef(base, text)
}

// specialSchemes lists the schemes whose URLs always have an authority and a hierarchical path.
var specialSchemes = map[string]bool{"http": true, "https": true, "ws": true, "wss": true, "ftp": true, "file": true}

// ignoredChars removes tabs and newlines, which the parser ignores anywhere in a URL.
var ignoredChars = strings.NewReplacer("\t", "", "\n", "", "\r", "")

// CheckSize returns an error if the URL in text exceeds maxURL, maxAuthority or maxSegments.
func CheckSize(text string) error {
	if len(text) > maxURL {
		return fmt.Errorf("it is longer than %d bytes", maxURL)
	}
	if len(text) < maxSegments { // too short to exceed maxSegments or maxAuthority
		return nil
	}

	text = strings.TrimLeftFunc(ignoredChars.Replace(text), func(r rune) bool { return r <= ' ' })
	if i := strings.IndexAny(text, "?#"); i >= 0 {
		text = text[:i]
	}

	scheme, rest, ok := strings.Cut(text, ":")
	scheme = strings.ToLower(scheme)
	switch {
	case !ok || !isScheme(scheme):
		if leadingSlashes := len(text) - len(strings.TrimLeft(text, `/\`)); leadingSlashes < 2 {
			return checkSegments(text) // a relative URL without an authority
		}
		rest = text
	case !specialSchemes[scheme] && !strings.HasPrefix(rest, "/"):
		return nil // the URL has an opaque path, with no authority or segments to limit
	}

	rest = strings.TrimLeft(rest, `/\`)
	if authorityLength := strings.IndexAny(rest+"/", `/\`); authorityLength > maxAuthority {
		return fmt.Errorf("its authority is longer than %d bytes", maxAuthority)
	}
	return checkSegments(text)
}

// checkSegments returns an error if a path has too many segments.
func checkSegments(path string) error {
	if strings.Count(path, "/")+strings.Count(path, `\`) > maxSegments {
		return fmt.Errorf("its path has more than %d segments", maxSegments)
	}
	return nil
}

func isScheme(s string) bool {
	for i, r := range s {
		isLetter := 'a' <= r && r <= 'z'
		if !isLetter && (i == 0 || !strings.ContainsRune("0123456789+-.", r)) {
			return false
		}
	}
	return s != ""
}
