package script

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

var refusalStatus = regexp.MustCompile(`\b40[13]\b`)

// MayRefuse reports whether the step might reject clients: its sources name requestModifier, and 401 or 403. That only
// says whether the hook is worth running to find out. It compiles nothing, so that building a table runs no script.
func (s *Step) MayRefuse() bool { return s.Bundle.mayRefuse() }

func namesRefusal(modules []*resource.Module) bool {
	namesHook := func(m *resource.Module) bool { return bytes.Contains(m.Payload, []byte("requestModifier")) }
	namesStatus := func(m *resource.Module) bool { return refusalStatus.Match(m.Payload) }
	return slices.ContainsFunc(modules, namesHook) && slices.ContainsFunc(modules, namesStatus)
}
