package candidate

import (
	"slices"
	"strings"
)

// Nodes and clients exchange [Difference.Parts] as text. Only the functions in this file read it.

// PartResponseBody is the name of the response's body in [Difference.Parts].
const PartResponseBody = "response body"

const partSeparator = ", "

// partsLeftToCanary matter to clients only if requests are rejected or fail. A rehearsal reports a rejection as a new
// status, and only a canary can show failures.
var partsLeftToCanary = []string{
	"the counter of a rate limit", "dgate/limit calls",
	"response header Ratelimit", "response header Ratelimit-Policy", "response header Retry-After",
	"service proxy health_checks active", "service proxy transport read_timeout",
	"service proxy transport write_timeout", "service proxy transport max_response_header_size",
}

// JoinParts returns the text for [Difference.Parts] or [Difference.ClientParts].
func JoinParts(names []string) string { return strings.Join(names, partSeparator) }

// AltersBody reports whether the body of the response differs.
func (d Difference) AltersBody() bool { return strings.Contains(d.Parts, PartResponseBody) }

// AltersRequest reports whether the difference shows in the upstream request, beyond the names of resources.
func (d Difference) AltersRequest() bool {
	for part := range strings.SplitSeq(strings.ToLower(d.Parts), partSeparator) {
		if strings.HasPrefix(part, "request ") && !strings.HasPrefix(part, "request header x-dgate-") {
			return true
		}
	}
	return d.NewUpstream != ""
}

// AltersClientParts reports whether any part differs that has [ImpactResponse].
func (d Difference) AltersClientParts() bool { return d.ClientParts != "" }

// NoticedParts names the parts that clients notice even if no request is rejected or fails, such as "body" or
// "header Location".
func (d Difference) NoticedParts() (names []string) {
	for part := range strings.SplitSeq(d.ClientParts, partSeparator) {
		if part == "response header Content-Length" { // which is all that HEAD shows of a new body
			part = PartResponseBody
		}
		if part != "" && !slices.Contains(partsLeftToCanary, part) {
			names = append(names, strings.TrimPrefix(part, "response "))
		}
	}
	return names
}
