package condition

import (
	"strings"

	"cel.dev/cel-go/common/ast"
	celops "cel.dev/cel-go/common/operators"
	"cel.dev/cel-go/common/types"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// MatchingAnyItem returns the form of the condition for a step that can reject requests. It also holds if an item of a
// list claim satisfies a comparison in place of the whole claim. Providers send one role as a string and several as a
// list, so a second role would otherwise exempt a user from `{http.auth.user.role} == 'suspended'`. A nil condition
// stays nil.
func (c *Condition) MatchingAnyItem() *Condition {
	if c == nil || c.anyItem == nil {
		return c
	}
	return c.anyItem
}

// itemReaders maps each function that reads a claim as one value to the function that lists the claim's items.
var itemReaders = map[string]string{placeholderFunc: itemsFunc, stringFunc: itemsFunc, typedFunc: typedItemsFunc}

// items is like [input.list], but returns nil for a claim that is a string, instead of splitting it. A rule for
// read-only tokens, `scope == 'read'`, must not apply to the scope "read write".
func (in input) items(key string) []string {
	claim := request.StateOf(in.r).Script.Identity.Claims.Lookup(strings.TrimPrefix(key, policyinfo.UserPrefix))
	if text, ok := claim.(string); ok && in.placeholder(key) == text {
		return nil
	}
	return in.list(key)
}

// itemRewriter edits a syntax tree for [Condition.MatchingAnyItem].
type itemRewriter struct {
	ast.ExprFactory
	lastID int64
}

func rewriteForItems(tree *ast.AST) {
	w := itemRewriter{ExprFactory: ast.NewExprFactory(), lastID: ast.MaxID(tree)}
	const negated = false
	w.rewrite(tree.Expr(), negated)
}

func (w *itemRewriter) nextID() int64 {
	w.lastID++
	return w.lastID
}

// rewrite applies extendToItems to each comparison in e whose match makes the step run. A comparison whose match
// exempts a user, as in `role != 'admin'`, stays as it is, so the step never runs for fewer requests. negated is true
// if e is inside an odd number of negations.
func (w *itemRewriter) rewrite(e ast.Expr, negated bool) {
	call := e.AsCall()
	switch call.FunctionName() {
	case celops.LogicalNot:
		w.rewrite(call.Args()[0], !negated)
	case celops.LogicalAnd, celops.LogicalOr:
		w.rewrite(call.Args()[0], negated)
		w.rewrite(call.Args()[1], negated)
	case celops.Conditional: // only the two results are rewritten, not the test
		w.rewrite(call.Args()[1], negated)
		w.rewrite(call.Args()[2], negated)
	case celops.NotEquals: // !(a != b) is a match, like a == b
		if negated {
			equals := w.NewCall(w.nextID(), celops.Equals, call.Args()...)
			w.extendToItems(equals)
			e.SetKindCase(w.NewCall(e.ID(), celops.LogicalNot, equals))
		}
	case celops.Equals, celops.In, "startsWith", "endsWith", "matches":
		if !negated {
			w.extendToItems(e)
		}
	}
}

// extendToItems turns a comparison such as `claim == x` into `([claim] + items).exists(item, item == x)`.
func (w *itemRewriter) extendToItems(comparison ast.Expr) {
	const itemVar, foundVar = "@item", "@found" // the variables of the loop
	claim := claimIn(comparison.AsCall())
	if claim == nil {
		return
	}

	reader := claim.AsCall()
	// copyWithNewIDs replaces the ID 0.
	items := w.copyWithNewIDs(w.NewCall(0, itemReaders[reader.FunctionName()], reader.Args()...))
	values := w.NewCall(w.nextID(), celops.Add, w.NewList(w.nextID(), []ast.Expr{w.copyWithNewIDs(claim)}, nil), items)

	// SetKindCase replaces a node in place: first the claim with the loop variable, then the comparison with the loop.
	claim.SetKindCase(w.NewIdent(claim.ID(), itemVar))
	initial := w.NewLiteral(w.nextID(), types.False)
	keepGoing := w.NewLiteral(w.nextID(), types.True)
	step := w.NewCall(w.nextID(), celops.LogicalOr, w.NewIdent(w.nextID(), foundVar), w.copyWithNewIDs(comparison))
	result := w.NewIdent(w.nextID(), foundVar)
	loop := w.NewComprehension(comparison.ID(), values, itemVar, foundVar, initial, keepGoing, step, result)
	comparison.SetKindCase(loop)
}

// copyWithNewIDs copies an expression. The copy needs its own IDs, because CEL records the types of nodes by ID.
func (w *itemRewriter) copyWithNewIDs(e ast.Expr) ast.Expr {
	e = w.CopyExpr(e)
	e.RenumberIDs(func(int64) int64 { return w.nextID() })
	return e
}

// claimIn returns the first operand that reads a claim as one value, or nil.
func claimIn(comparison ast.CallExpr) ast.Expr {
	for _, operand := range append([]ast.Expr{comparison.Target()}, comparison.Args()...) {
		if reader := operand.AsCall(); itemReaders[reader.FunctionName()] != "" && len(reader.Args()) == 2 {
			// The second argument of a reader is the name of the placeholder, such as http.auth.user.role.
			name, _ := reader.Args()[1].AsLiteral().(types.String)
			if policyinfo.PartsOf(string(name)) == policyinfo.User {
				return operand
			}
		}
	}
	return nil
}
