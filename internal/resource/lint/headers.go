package lint

import "strings"

const droppedFix = "Use a name with hyphens, or list the header in `expected_underscore_headers` or " +
	"`expected_dot_headers` of Caddy's global option `servers`. DGate cannot see that option, so then ignore this warning."

// DroppedHeaderOption is the rule droppedHeader for the options of key-auth and validate. The two are separate because
// this one is older, and fails --strict.
var DroppedHeaderOption = define("dropped-header-option",
	"`key-auth` or `validate` expects a header with an underscore or a dot in its name. Caddy drops such headers, so "+
		"the step rejects every request.",
	droppedFix)

var droppedHeader = define("dropped-header",
	"A condition, a placeholder or a selection policy reads a header with an underscore or a dot in its name. Caddy "+
		"drops such headers, so it is empty unless a step sets it: a guard is skipped, or all clients share one limit.",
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
