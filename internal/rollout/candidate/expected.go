package candidate

import (
	"regexp"
	"slices"
	"strconv"
)

// AnyRejection is the status of an [Expectation] that covers all statuses from 400 to 499.
const AnyRejection = "4xx"

// AnyRedirect is like [AnyRejection] for the statuses from 300 to 399.
const AnyRedirect = "3xx"

// Expectation is an error response or a redirect that a change is meant to cause, such as the 401 for a revoked key.
type Expectation struct {
	// Resource is the request's route in either version, or a changed resource that it reads, as in [Change.Name].
	Resource string `json:"resource"`
	// Status is a status code, [AnyRejection] or [AnyRedirect].
	Status string `json:"status"`
}

var expectationSyntax = regexp.MustCompile(`^([a-z]+/.+/.+):([34]xx|[345]\d\d)$`)

// ParseExpectation reads the form KIND/NAMESPACE/NAME:STATUS.
func ParseExpectation(text string) (_ Expectation, ok bool) {
	match := expectationSyntax.FindStringSubmatch(text)
	if match == nil {
		return Expectation{}, false
	}
	return Expectation{Resource: match[1], Status: match[2]}, true
}

// Expects reports whether a status is intended for a request that has used the named resources. A single status code
// stands for what a rehearsal has shown the gateway to do, so it does not cover one that is relayed from an upstream.
func (r *Record) Expects(resources []string, status int, relayed bool) bool {
	return slices.ContainsFunc(r.Expected, func(e Expectation) bool {
		if !slices.Contains(resources, e.Resource) {
			return false
		}
		switch e.Status {
		case AnyRejection:
			return status/100 == 4
		case AnyRedirect:
			return status/100 == 3
		default:
			return !relayed && e.Status == strconv.Itoa(status)
		}
	})
}
