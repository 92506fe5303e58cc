package script

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const authenticateName = "authenticate"

// authenticateWithArguments matches the name of the hook before a parenthesis. A group matches if that is the
// declaration of a function or a method, and not a call.
var authenticateWithArguments = regexp.MustCompile(
	`(function\s+)?\bauthenticate\s*\((?:[^()]*\)[ \t]*((?::[^;\n]*)?\{))?`,
)

// MayLeaveAuthenticateToGateway reports whether the source of modules names the hook authenticate, but never calls it.
// A module that calls the function itself works without the policy authenticate.
func MayLeaveAuthenticateToGateway(modules []*resource.Module) bool {
	namesHook := func(m *resource.Module) bool { return bytes.Contains(m.Payload, []byte(authenticateName)) }
	return slices.ContainsFunc(modules, namesHook) && !slices.ContainsFunc(modules, callsAuthenticate)
}

func callsAuthenticate(m *resource.Module) bool {
	// A bundle can have megabytes, so the regular expression sees only the surroundings of each occurrence.
	const before, after = len("function "), 200

	for offset := 0; ; {
		i := bytes.Index(m.Payload[offset:], []byte(authenticateName))
		if i < 0 {
			return false
		}
		start := offset + i
		offset = start + len(authenticateName)

		window := m.Payload[max(start-before, 0):min(offset+after, len(m.Payload))]
		groups := authenticateWithArguments.FindSubmatch(window)
		if groups != nil && groups[1] == nil && groups[2] == nil {
			return true
		}
	}
}
