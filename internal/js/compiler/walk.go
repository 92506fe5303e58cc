package compiler

import (
	"fmt"

	"github.com/dop251/goja/ast"
)

// walk calls f in pre-order with a pointer to every node except identifiers; f may modify the node. Before visiting an
// expression, walk also calls f with a pointer to the parent's field (an *ast.Expression), through which f can replace
// the expression. This extra call is made for identifiers too.
func walk(program *ast.Program, f func(node any)) { walkAll(f, program.Body) }

// visitor is the callback of [walk].
type visitor func(node any)

func walkAll[T ast.Node](f visitor, nodes []T) {
	for _, n := range nodes {
		f.walkNode(n)
	}
}

func (f visitor) walkExpr(e *ast.Expression) {
	if *e != nil {
		f(e)
		f.walkNode(*e)
	}
}

func (f visitor) walkExprs(list []ast.Expression) {
	for i := range list {
		f.walkExpr(&list[i])
	}
}

// walkNode visits a node and then its children.
func (f visitor) walkNode(node any) {
	switch node.(type) {
	case nil, *ast.Identifier:
		return
	}

	f(node)
	switch n := node.(type) {
	case *ast.ArrayLiteral:
		f.walkExprs(n.Value)
	case *ast.ArrayPattern:
		f.walkExprs(n.Elements)
		f.walkExpr(&n.Rest)
	case *ast.ArrowFunctionLiteral:
		f.walkNode(n.ParameterList)
		f.walkNode(n.Body)
	case *ast.AssignExpression:
		f.walkExpr(&n.Left)
		f.walkExpr(&n.Right)
	case *ast.AwaitExpression:
		f.walkExpr(&n.Argument)
	case *ast.BinaryExpression:
		f.walkExpr(&n.Left)
		f.walkExpr(&n.Right)
	case *ast.Binding:
		f.walkNode(n.Target)
		f.walkExpr(&n.Initializer)
	case *ast.BlockStatement:
		walkAll(f, n.List)
	case *ast.BracketExpression:
		f.walkExpr(&n.Left)
		f.walkExpr(&n.Member)
	case *ast.CallExpression:
		f.walkExpr(&n.Callee)
		f.walkExprs(n.ArgumentList)
	case *ast.CaseStatement:
		f.walkExpr(&n.Test)
		walkAll(f, n.Consequent)
	case *ast.CatchStatement:
		f.walkNode(n.Parameter)
		f.walkNode(n.Body)
	case *ast.ClassDeclaration:
		f.walkNode(n.Class)
	case *ast.ClassLiteral:
		f.walkExpr(&n.SuperClass)
		walkAll(f, n.Body)
	case *ast.ClassStaticBlock:
		f.walkNode(n.Block)
	case *ast.ConditionalExpression:
		f.walkExpr(&n.Test)
		f.walkExpr(&n.Consequent)
		f.walkExpr(&n.Alternate)
	case *ast.DoWhileStatement:
		f.walkExpr(&n.Test)
		f.walkNode(n.Body)
	case *ast.DotExpression:
		f.walkExpr(&n.Left)
	case *ast.ExpressionBody:
		f.walkExpr(&n.Expression)
	case *ast.ExpressionStatement:
		f.walkExpr(&n.Expression)
	case *ast.FieldDefinition:
		f.walkExpr(&n.Key)
		f.walkExpr(&n.Initializer)
	case *ast.ForDeclaration:
		f.walkNode(n.Target)
	case *ast.ForInStatement:
		f.walkNode(n.Into)
		f.walkExpr(&n.Source)
		f.walkNode(n.Body)
	case *ast.ForIntoExpression:
		f.walkExpr(&n.Expression)
	case *ast.ForIntoVar:
		f.walkNode(n.Binding)
	case *ast.ForLoopInitializerExpression:
		f.walkExpr(&n.Expression)
	case *ast.ForLoopInitializerLexicalDecl:
		walkAll(f, n.LexicalDeclaration.List)
	case *ast.ForLoopInitializerVarDeclList:
		walkAll(f, n.List)
	case *ast.ForOfStatement:
		f.walkNode(n.Into)
		f.walkExpr(&n.Source)
		f.walkNode(n.Body)
	case *ast.ForStatement:
		f.walkNode(n.Initializer)
		f.walkExpr(&n.Update)
		f.walkExpr(&n.Test)
		f.walkNode(n.Body)
	case *ast.FunctionDeclaration:
		f.walkNode(n.Function)
	case *ast.FunctionLiteral:
		f.walkNode(n.ParameterList)
		f.walkNode(n.Body)
	case *ast.IfStatement:
		f.walkExpr(&n.Test)
		f.walkNode(n.Consequent)
		f.walkNode(n.Alternate)
	case *ast.LabelledStatement:
		f.walkNode(n.Statement)
	case *ast.LexicalDeclaration:
		walkAll(f, n.List)
	case *ast.MethodDefinition:
		f.walkExpr(&n.Key)
		f.walkNode(n.Body)
	case *ast.NewExpression:
		f.walkExpr(&n.Callee)
		f.walkExprs(n.ArgumentList)
	case *ast.ObjectLiteral:
		walkAll(f, n.Value)
	case *ast.ObjectPattern:
		walkAll(f, n.Properties)
		f.walkExpr(&n.Rest)
	case *ast.Optional:
		f.walkExpr(&n.Expression)
	case *ast.OptionalChain:
		f.walkExpr(&n.Expression)
	case *ast.ParameterList:
		walkAll(f, n.List)
		f.walkExpr(&n.Rest)
	case *ast.PrivateDotExpression:
		f.walkExpr(&n.Left)
	case *ast.PropertyKeyed:
		f.walkExpr(&n.Key)
		f.walkExpr(&n.Value)
	case *ast.PropertyShort:
		f.walkExpr(&n.Initializer)
	case *ast.ReturnStatement:
		f.walkExpr(&n.Argument)
	case *ast.SequenceExpression:
		f.walkExprs(n.Sequence)
	case *ast.SpreadElement:
		f.walkExpr(&n.Expression)
	case *ast.SwitchStatement:
		f.walkExpr(&n.Discriminant)
		walkAll(f, n.Body)
	case *ast.TemplateLiteral:
		f.walkExpr(&n.Tag)
		walkAll(f, n.Elements)
		f.walkExprs(n.Expressions)
	case *ast.ThrowStatement:
		f.walkExpr(&n.Argument)
	case *ast.TryStatement:
		f.walkNode(n.Body)
		if n.Catch != nil {
			f.walkNode(n.Catch)
		}
		if n.Finally != nil {
			f.walkNode(n.Finally)
		}
	case *ast.UnaryExpression:
		f.walkExpr(&n.Operand)
	case *ast.VariableStatement:
		walkAll(f, n.List)
	case *ast.WhileStatement:
		f.walkExpr(&n.Test)
		f.walkNode(n.Body)
	case *ast.WithStatement:
		f.walkExpr(&n.Object)
		f.walkNode(n.Body)
	case *ast.YieldExpression:
		f.walkExpr(&n.Argument)
	case *ast.BooleanLiteral, *ast.BranchStatement, *ast.DebuggerStatement, *ast.EmptyStatement, *ast.MetaProperty,
		*ast.NullLiteral, *ast.NumberLiteral, *ast.PrivateIdentifier, *ast.RegExpLiteral, *ast.StringLiteral,
		*ast.SuperExpression, *ast.TemplateElement, *ast.ThisExpression:
	default: // a node type from a newer goja; skipping it would leave its code without limit checks
		panic(fmt.Sprintf("unknown syntax node %T", node))
	}
}
