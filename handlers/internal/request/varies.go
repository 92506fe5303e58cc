package request

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// placeholderPattern matches anything that Caddy may replace. That is more than a condition can contain.
var placeholderPattern = regexp.MustCompile(`\{[a-zA-Z][^{}\s"']*\}`)

// VariesByRequest reports whether text has a placeholder that may read other parts of a request than those in fixed.
// The Caddyfile's shorthands for placeholders must already be expanded.
func VariesByRequest(text string, fixed policyinfo.Parts) bool {
	return slices.ContainsFunc(placeholderPattern.FindAllString(text, -1), func(name string) bool {
		return policyinfo.PartsOf(strings.Trim(name, "{}"))&^fixed != 0
	})
}

var informativeHeader = regexp.MustCompile(
	`^(?i)[+]?(x-real-ip|x-forwarded-for|forwarded|x-request-id|x-correlation-id|traceparent|tracestate):?$`,
)

// IsInformativeHeader reports whether a request header, named as in request_header, tells an upstream about a request
// without selecting its response.
func IsInformativeHeader(name string) bool { return informativeHeader.MatchString(name) }
