package directives

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// ServesOnlyConstantText reports whether the directives send a successful response, as `respond /healthz` does, and can
// put nothing into it that a guard protects.
func (h *Handler) ServesOnlyConstantText() bool {
	used, err := Allowlist(nil).checkText(h.text) // fails if there is a directive beyond the default ones
	if err != nil || slices.Contains(used, "basic_auth") {
		return false // text behind a password is not meant for everyone
	}
	return h.Serves() && !mayRevealData(h.text)
}

// mayRevealData reports whether text has a placeholder for something that the client may not know. That includes the
// headers and the query, in which an earlier step may have put a secret for the upstream.
func mayRevealData(text string) bool {
	const knownToClient = policyinfo.Method | policyinfo.Host | policyinfo.Path | policyinfo.Client

	rest := policyinfo.Placeholder.ReplaceAllStringFunc(text, func(written string) string {
		if strings.HasPrefix(written, "{time.") || policyinfo.ReadsOf(written).ReadsOnly(knownToClient) {
			return ""
		}
		return written
	})
	// Caddy also expands names with characters that the pattern lacks, as in {http.vars.a:b}.
	return policyinfo.Placeholder.MatchString(rest) || strings.Contains(rest, "{http.")
}
