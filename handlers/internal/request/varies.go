package request

import (
	"regexp"
	"slices"
)

var (
	placeholder    = regexp.MustCompile(`\{[a-zA-Z][^{}\s"']*\}`)
	urlPlaceholder = regexp.MustCompile(
		`^\{http\.(request\.(orig_)?(uri|host|hostport|port|scheme|method)|dgate\.(namespace|route|service))[.}]`,
	)
)

// VariesByRequest reports whether text has a placeholder that is not known to follow from the method and the URL.
// Shorthands must be expanded.
func VariesByRequest(text string) bool {
	return slices.ContainsFunc(placeholder.FindAllString(text, -1), func(name string) bool {
		return !urlPlaceholder.MatchString(name)
	})
}
