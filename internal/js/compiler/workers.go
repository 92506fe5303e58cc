package compiler

import (
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
)

// workersWarning returns a warning if node uses a feature of Cloudflare Workers that has no effect here, or "".
func workersWarning(node any) string {
	switch n := node.(type) {
	case *ast.DotExpression:
		switch name := n.Identifier.Name; {
		case name == "passThroughOnException":
			return "passThroughOnException does nothing; catch the error, or export an errorHandler"
		case name == "cf" && (nameBegins(n.Left, "req") || nameBegins(n.Left, "raw")): // Hono has c.req.raw
			return "request.cf is undefined; use ctx.request().remoteAddress and ctx.request().tls"
		case name == "webSocket" && nameBegins(n.Left, "res"):
			return "response.webSocket is undefined; return the response to pass the WebSocket on, or use new WebSocket(url)"
		}
	case *ast.PropertyKeyed:
		if _, object := n.Value.(*ast.ObjectLiteral); object && keyName(n.Key) == "cf" {
			return "the option cf of fetch is ignored; to cache responses, use the policy cache"
		}
		if fn, ok := n.Value.(*ast.FunctionLiteral); ok && keyName(n.Key) == "fetch" && slices.ContainsFunc(fn.Body.List, leavesTimer) {
			return "fetch sets a timer that it cannot clear; after the response it runs only when the VM is used again: clear it, or pass a promise for it to ctx.waitUntil"
		}
		return brotliWarning(n.Key, n.Value)
	case *ast.CallExpression:
		if len(n.ArgumentList) == 2 { // headers.set
			return brotliWarning(n.ArgumentList[0], n.ArgumentList[1])
		}
	}
	return ""
}

// leavesTimer reports whether a statement sets a timer and discards its ID.
func leavesTimer(s ast.Statement) bool {
	statement, ok := s.(*ast.ExpressionStatement)
	if !ok {
		return false
	}
	call, ok := statement.Expression.(*ast.CallExpression)
	return ok && (isNamed(call.Callee, "setTimeout") || isNamed(call.Callee, "setInterval"))
}

func brotliWarning(name, value ast.Expression) string {
	if keyName(value) != "br" || !strings.EqualFold(keyName(name).String(), "Content-Encoding") {
		return ""
	}
	return "Content-Encoding: br does not compress the body; unless it is compressed already, use gzip or Caddy's encode directive"
}

// nameBegins reports whether e is a variable or property whose name has a prefix.
func nameBegins(e ast.Expression, prefix string) bool {
	if dot, ok := e.(*ast.DotExpression); ok {
		e = &dot.Identifier
	}
	id, ok := e.(*ast.Identifier)
	return ok && strings.HasPrefix(id.Name.String(), prefix)
}
