package compiler

import (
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
		case name == "cf" && nameBegins(n.Left, "req"):
			return "request.cf is undefined; use ctx.request().remoteAddress and ctx.request().tls"
		case name == "webSocket" && nameBegins(n.Left, "res"):
			return "response.webSocket is undefined; return the response to pass the WebSocket on, or use new WebSocket(url)"
		}
	case *ast.PropertyKeyed:
		return brotliWarning(n.Key, n.Value)
	case *ast.CallExpression:
		if len(n.ArgumentList) == 2 { // headers.set
			return brotliWarning(n.ArgumentList[0], n.ArgumentList[1])
		}
	}
	return ""
}

func brotliWarning(name, value ast.Expression) string {
	if keyName(value) != "br" || !strings.EqualFold(keyName(name).String(), "Content-Encoding") {
		return ""
	}
	return "Content-Encoding: br does not compress the body; unless it is compressed already, use gzip or Caddy's encode directive"
}

// nameBegins reports whether e is a variable whose name has a prefix.
func nameBegins(e ast.Expression, prefix string) bool {
	id, ok := e.(*ast.Identifier)
	return ok && strings.HasPrefix(id.Name.String(), prefix)
}
