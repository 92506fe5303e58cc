package hook

import (
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"
)

// BodyTypes says which response bodies a module reads. Its zero value lets the module read any body, but does not
// expect it to.
type BodyTypes struct {
	// DeclaredPatterns holds the patterns of the module's export `bodies`. It is nil without that export.
	DeclaredPatterns []string
	// Mentioned is true if the source of a module without that export suggests that it uses bodies.
	Mentioned bool
}

var mediaPattern = regexp.MustCompile(`^[\w*.+-]+/[\w*.+-]+$`)

// ParseBodyTypes reads the JSON of the export `bodies`.
func ParseBodyTypes(export []byte) (BodyTypes, error) {
	var patterns []string
	if err := json.Unmarshal(export, &patterns); err != nil || patterns == nil {
		return BodyTypes{}, errors.New("it is not an array of strings")
	}

	for i, pattern := range patterns {
		if !mediaPattern.MatchString(pattern) {
			return BodyTypes{}, fmt.Errorf("%q is not a media type without parameters", pattern)
		}
		patterns[i] = strings.ToLower(pattern)
	}
	return BodyTypes{DeclaredPatterns: patterns}, nil
}

// ReadsNone reports whether the module has declared that it reads no body.
func (b BodyTypes) ReadsNone() bool { return b.DeclaredPatterns != nil && len(b.DeclaredPatterns) == 0 }

// allows reports whether the module may read a body with this Content-Type. A body without one may be of any type.
func (b BodyTypes) allows(contentType string) bool {
	if b.DeclaredPatterns == nil || contentType == "" {
		return !b.ReadsNone()
	}

	name := mediaType(contentType)
	return slices.ContainsFunc(b.DeclaredPatterns, func(pattern string) bool {
		matched, _ := path.Match(pattern, name) // ParseBodyTypes has checked the pattern
		return matched
	})
}

// needsWholeResponse reports whether the module must be shown the whole of a response with this Content-Type, which may
// be "".
func (b BodyTypes) needsWholeResponse(contentType string) bool {
	return b.Mentioned || (b.DeclaredPatterns != nil && b.allows(contentType))
}

// mediaType returns a Content-Type without its parameters.
func mediaType(contentType string) string {
	name, _, _ := strings.Cut(contentType, ";")
	return strings.ToLower(strings.TrimSpace(name))
}
