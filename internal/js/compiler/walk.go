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
		f.node(n)
	}
}

func (f visitor) expr(e *ast.Expression) {
	if *e != nil {
		f(e)
		f.node(*e)
	}
}

func (f visitor) exprs(list []ast.Expression) {
	for i := range list {
		f.expr(&list[i])
	}
}

// node visits a node and then its children.
func (f visitor) node(node any) {
	switch node.(type) {
	case nil, *ast.Identifier:
		return
	}

	f(node)
	switch n := node.(type) {
	case *ast.ArrayLiteral:
		f.exprs(n.Value)
	case *ast.ArrayPattern:
		f.exprs(n.Elements)
		f.expr(&n.Rest)
	case *ast.ArrowFunctionLiteral:
		f.node(n.ParameterList)
		f.node(n.Body)
	case *ast.AssignExpression:
		f.expr(&n.Left)
		f.expr(&n.Right)
	case *ast.AwaitExpression:
		f.expr(&n.Argument)
	case *ast.BinaryExpression:
		f.expr(&n.Left)
		f.expr(&n.Right)
	case *ast.Binding:
		f.node(n.Target)
		f.expr(&n.Initializer)
	case *ast.BlockStatement:
		walkAll(f, n.List)
	case *ast.BracketExpression:
		f.expr(&n.Left)
		f.expr(&n.Member)
	case *ast.CallExpression:
		f.expr(&n.Callee)
		f.exprs(n.ArgumentList)
	case *ast.CaseStatement:
		f.expr(&n.Test)
		walkAll(f, n.Consequent)
	case *ast.CatchStatement:
		f.node(n.Parameter)
		f.node(n.Body)
	case *ast.ClassDeclaration:
		f.node(n.Class)
	case *ast.ClassLiteral:
		f.expr(&n.SuperClass)
		walkAll(f, n.Body)
	case *ast.ClassStaticBlock:
		f.node(n.Block)
	case *ast.ConditionalExpression:
		f.expr(&n.Test)
		f.expr(&n.Consequent)
		f.expr(&n.Alternate)
	case *ast.DoWhileStatement:
		f.expr(&n.Test)
		f.node(n.Body)
	case *ast.DotExpression:
		f.expr(&n.Left)
	case *ast.ExpressionBody:
		f.expr(&n.Expression)
	case *ast.ExpressionStatement:
		f.expr(&n.Expression)
	case *ast.FieldDefinition:
		f.expr(&n.Key)
		f.expr(&n.Initializer)
	case *ast.ForDeclaration:
		f.node(n.Target)
	case *ast.ForInStatement:
		f.node(n.Into)
		f.expr(&n.Source)
		f.node(n.Body)
	case *ast.ForIntoExpression:
		f.expr(&n.Expression)
	case *ast.ForIntoVar:
		f.node(n.Binding)
	case *ast.ForLoopInitializerExpression:
		f.expr(&n.Expression)
	case *ast.ForLoopInitializerLexicalDecl:
		walkAll(f, n.LexicalDeclaration.List)
	case *ast.ForLoopInitializerVarDeclList:
		walkAll(f, n.List)
	case *ast.ForOfStatement:
		f.node(n.Into)
		f.expr(&n.Source)
		f.node(n.Body)
	case *ast.ForStatement:
		f.node(n.Initializer)
		f.expr(&n.Update)
		f.expr(&n.Test)
		f.node(n.Body)
	case *ast.FunctionDeclaration:
		f.node(n.Function)
	case *ast.FunctionLiteral:
		f.node(n.ParameterList)
		f.node(n.Body)
	case *ast.IfStatement:
		f.expr(&n.Test)
		f.node(n.Consequent)
		f.node(n.Alternate)
	case *ast.LabelledStatement:
		f.node(n.Statement)
	case *ast.LexicalDeclaration:
		walkAll(f, n.List)
	case *ast.MethodDefinition:
		f.expr(&n.Key)
		f.node(n.Body)
	case *ast.NewExpression:
		f.expr(&n.Callee)
		f.exprs(n.ArgumentList)
	case *ast.ObjectLiteral:
		walkAll(f, n.Value)
	case *ast.ObjectPattern:
		walkAll(f, n.Properties)
		f.expr(&n.Rest)
	case *ast.Optional:
		f.expr(&n.Expression)
	case *ast.OptionalChain:
		f.expr(&n.Expression)
	case *ast.ParameterList:
		walkAll(f, n.List)
		f.expr(&n.Rest)
	case *ast.PrivateDotExpression:
		f.expr(&n.Left)
	case *ast.PropertyKeyed:
		f.expr(&n.Key)
		f.expr(&n.Value)
	case *ast.PropertyShort:
		f.expr(&n.Initializer)
	case *ast.ReturnStatement:
		f.expr(&n.Argument)
	case *ast.SequenceExpression:
		f.exprs(n.Sequence)
	case *ast.SpreadElement:
		f.expr(&n.Expression)
	case *ast.SwitchStatement:
		f.expr(&n.Discriminant)
		walkAll(f, n.Body)
	case *ast.TemplateLiteral:
		f.expr(&n.Tag)
		walkAll(f, n.Elements)
		f.exprs(n.Expressions)
	case *ast.ThrowStatement:
		f.expr(&n.Argument)
	case *ast.TryStatement:
		f.node(n.Body)
		if n.Catch != nil {
			f.node(n.Catch)
		}
		if n.Finally != nil {
			f.node(n.Finally)
		}
	case *ast.UnaryExpression:
		f.expr(&n.Operand)
	case *ast.VariableStatement:
		walkAll(f, n.List)
	case *ast.WhileStatement:
		f.expr(&n.Test)
		f.node(n.Body)
	case *ast.WithStatement:
		f.expr(&n.Object)
		f.node(n.Body)
	case *ast.YieldExpression:
		f.expr(&n.Argument)
	case *ast.BooleanLiteral, *ast.BranchStatement, *ast.DebuggerStatement, *ast.EmptyStatement, *ast.MetaProperty,
		*ast.NullLiteral, *ast.NumberLiteral, *ast.PrivateIdentifier, *ast.RegExpLiteral, *ast.StringLiteral,
		*ast.SuperExpression, *ast.TemplateElement, *ast.ThisExpression:
	default: // a node type from a newer goja; skipping it would leave its code without limit checks
		panic(fmt.Sprintf("unknown syntax node %T", node))
	}
}
