package candidate

import (
	"cmp"
	"slices"
	"strings"
)

// Cause is the machine-readable form of the reason for which a canary was aborted or is waiting.
type Cause string

// The causes in a [Report].
const (
	// CauseInconclusive means that the canary was aborted for lack of evidence, rather than for harm.
	CauseInconclusive Cause = Inconclusive
	// CauseRejections means that the canary has more 4xx responses than the baseline.
	CauseRejections Cause = "rejections"
	// CauseRedirects means that the canary's upstream redirects more often than the baseline's.
	CauseRedirects Cause = "redirects"
)

// The reason of an aborted canary is all that nodes store and exchange about the abort, so its causes can be read only
// from that text. The judge writes it with these constants, and only the functions below search it. Stored reasons
// depend on the values.
const (
	inconclusivePrefix = Inconclusive + ": "
	rejectedVerb       = "got a 4xx status"
	redirectedVerb     = "were redirected by the upstream"
)

// IsInconclusive reports whether a canary with this reason was aborted for lack of evidence, rather than for harm.
func IsInconclusive(reason string) bool { return strings.HasPrefix(reason, inconclusivePrefix) }

// SetCauses fills in r.Causes from the reason for which a canary has ended, or else the one for which it is waiting.
func (r *Report) SetCauses() {
	r.Causes = nil
	if IsInconclusive(r.Reason) {
		r.Causes = append(r.Causes, CauseInconclusive)
	}

	switch reason := cmp.Or(r.Reason, r.Waiting); {
	case strings.Contains(reason, rejectedVerb):
		r.Causes = append(r.Causes, CauseRejections)
	case strings.Contains(reason, redirectedVerb):
		r.Causes = append(r.Causes, CauseRedirects)
	}
}

// HasCause reports whether r.Causes includes the cause.
func (r *Report) HasCause(cause Cause) bool { return slices.Contains(r.Causes, cause) }
