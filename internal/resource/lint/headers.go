package lint

import (
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

const droppedFix = "Use a name with hyphens, or list the header in `expected_underscore_headers` or " +
	"`expected_dot_headers` of Caddy's global option `servers`. DGate cannot see that option, so then ignore this warning."

// DroppedHeaderOption is the rule droppedHeader for the options of key-auth and validate.
var DroppedHeaderOption = define("dropped-header-option",
	"`key-auth` or `validate` expects a header with an underscore or a dot in its name. Caddy drops such headers, so "+
		"the step rejects every request.",
	droppedFix)

var droppedHeader = define("dropped-header",
	"A condition, a placeholder or a selection policy reads a header with an underscore or a dot in its name. Caddy "+
		"drops such headers, so it is empty unless a step sets it. A guard may then be skipped, or all clients may "+
		"share one limit.",
	droppedFix)

// droppedHeaderFindings reports the headers that Caddy removes from requests before DGate sees them.
func droppedHeaderFindings(rule Rule, field string, names ...string) (f Findings) {
	const message = "sees no header %s unless the global option servers has: %s %[1]s"
	for _, name := range names {
		if strings.Contains(name, "_") {
			f.Add(rule, field, message, name, "expected_underscore_headers")
		} else if strings.Contains(name, ".") {
			f.Add(rule, field, message, name, "expected_dot_headers")
		}
	}
	return f
}

// PlaceholderAsText is the rule of [HeaderValueFindings].
var PlaceholderAsText = define("placeholder-as-text",
	"A value of the policy `headers` has a placeholder such as `{remote_host}`, which is sent as it is written.",
	"Use a `caddy` step, such as `caddy: request_header X-Real-IP {remote_host}`, or `header` for a response. "+
		"Ignore this warning if you mean the text.")

// HeaderValueFindings returns the warnings about one option of the policy headers, given its values by header.
// directive is the Caddyfile directive that would expand their placeholders.
func HeaderValueFindings(option, directive string, values map[string]string) (f Findings) {
	for _, header := range slices.Sorted(maps.Keys(values)) {
		inBraces := policyinfo.Placeholder.FindAllString(values[header], -1)
		if i := slices.IndexFunc(inBraces, isRequestPlaceholder); i >= 0 {
			f.Add(PlaceholderAsText, option+"."+header,
				"sends %s in %s as text, because it expands no placeholders: use a caddy step with %s",
				inBraces[i], header, directive)
		}
	}
	return f
}

// isRequestPlaceholder tells the placeholders of a caddy step from other names in braces, such as the {id} of a URI
// template.
func isRequestPlaceholder(written string) bool {
	name := policyinfo.FullName(written)
	return strings.HasPrefix(name, "http.") || strings.HasPrefix(name, "time.now")
}
