package script

import (
	"bytes"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// refusalStatus matches 401 and 403. It begins with their digits, which the search finds quickly in a large source.
var refusalStatus = regexp.MustCompile(`40[13]\b`)

// MayRefuse reports whether the step seems to check who the client is: its sources name requestModifier, and the status
// 401 or 403. It compiles nothing, so that a table can be built without running scripts.
func (s *Step) MayRefuse() bool { return s.Bundle.mayRefuse() }

func namesRefusal(modules []*resource.Module) bool {
	namesHook := func(m *resource.Module) bool { return bytes.Contains(m.Payload, []byte("requestModifier")) }
	namesStatus := func(m *resource.Module) bool { return refusalStatus.Match(m.Payload) }
	return slices.ContainsFunc(modules, namesHook) && slices.ContainsFunc(modules, namesStatus)
}
