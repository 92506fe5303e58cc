package when

import (
	"slices"

	"cel.dev/cel-go/common/ast"
	"cel.dev/cel-go/common/operators"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// addressTestOf describes an expression that only tests the client's address against constant ranges, such as
// !client_ip('10.0.0.0/8'). It returns nil for any other.
func addressTestOf(e ast.Expr) *policyinfo.AddressTest {
	var test policyinfo.AddressTest
	for e.AsCall().FunctionName() == operators.LogicalNot {
		e = e.AsCall().Args()[0]
		test.Negated = !test.Negated
	}

	test.Matcher = e.AsCall().FunctionName()
	if partsReadByMatcher[test.Matcher] != policyinfo.Client || e.AsCall().IsMemberFunction() {
		return nil
	}

	// Args()[0] is the request, and Args()[1] the list of the matcher's arguments.
	for _, arg := range e.AsCall().Args()[1].AsList().Elements() {
		text, isLiteral := stringLiteralOf(arg)
		if !isLiteral {
			return nil
		}
		test.Ranges = append(test.Ranges, text)
	}
	slices.Sort(test.Ranges)
	return &test
}

// AreComplementary reports whether two conditions divide all clients between them by address, so that one holds for
// every request. Other conditions do not count, because a step between the two could change what they read.
func AreComplementary(first, second string) bool {
	a := Reads(first).Address
	b := Reads(second).Address
	if a == nil || b == nil {
		return false
	}
	return a.Matcher == b.Matcher && slices.Equal(a.Ranges, b.Ranges) && a.Negated != b.Negated
}
