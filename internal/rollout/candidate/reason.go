package candidate

import "strings"

// The reason of an aborted canary is all that nodes store and exchange about the abort, so its cause can be read only
// from that text. The judge writes it with these constants, and only the functions below search it. Stored reasons and
// older clients depend on the values.
const (
	inconclusivePrefix = Inconclusive + ": "
	rejectedVerb       = "got a 4xx status"
	redirectedVerb     = "were redirected by the upstream"
)

// IsInconclusive reports whether a canary with this reason was aborted for doubt, rather than for evidence of harm.
func IsInconclusive(reason string) bool { return strings.HasPrefix(reason, inconclusivePrefix) }

// IsAboutRejections reports whether a canary with this reason was aborted because of 4xx responses.
func IsAboutRejections(reason string) bool { return strings.Contains(reason, rejectedVerb) }

// IsAboutRedirects reports whether a canary with this reason was aborted because of redirects.
func IsAboutRedirects(reason string) bool { return strings.Contains(reason, redirectedVerb) }
