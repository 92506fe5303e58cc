package compiler

import (
	"regexp"
	"slices"
	"strings"

	"github.com/dop251/goja/ast"
	jstoken "github.com/dop251/goja/token"
	"github.com/dop251/goja/unistring"
)

// ineffectiveFeatureWarning returns a warning if node uses a Cloudflare Workers feature that has no effect in DGate, or
// else "".
func ineffectiveFeatureWarning(node any) string {
	switch n := node.(type) {
	case *ast.DotExpression:
		return ineffectiveMemberWarning(n)
	case *ast.PropertyKeyed:
		return ineffectivePropertyWarning(n)
	case *ast.CallExpression:
		if len(n.ArgumentList) == 2 { // possibly headers.set(name, value)
			return brotliWarning(n.ArgumentList[0], n.ArgumentList[1])
		}
	}
	return ""
}

// ineffectiveMemberWarning is ineffectiveFeatureWarning for an access such as request.cf.
func ineffectiveMemberWarning(n *ast.DotExpression) string {
	name := n.Identifier.Name
	// "raw" covers c.req.raw.cf in the Hono framework.
	if name == "cf" && (hasNamePrefix(n.Left, "req") || hasNamePrefix(n.Left, "raw")) {
		return "request.cf is undefined; use ctx.request().remoteAddress and ctx.request().tls"
	}
	if name == "webSocket" && hasNamePrefix(n.Left, "res") {
		return "response.webSocket is undefined; return the response to pass the WebSocket on, or use new WebSocket(url)"
	}
	return ""
}

// ineffectivePropertyWarning is ineffectiveFeatureWarning for a property of an object literal.
func ineffectivePropertyWarning(n *ast.PropertyKeyed) string {
	switch value := n.Value.(type) {
	case *ast.ObjectLiteral:
		if keyName(n.Key) == "cf" {
			return "the option cf of fetch is ignored; to cache responses, use the policy cache"
		}
	case *ast.FunctionLiteral:
		if keyName(n.Key) == "fetch" && slices.ContainsFunc(value.Body.List, discardsTimerID) {
			return "fetch sets a timer that it cannot clear; after the response it runs only when the VM is used again: clear it, or pass a promise for it to ctx.waitUntil"
		}
	}
	return brotliWarning(n.Key, n.Value)
}

// workerChecker finds code in a Cloudflare Worker (a module that exports an object with a fetch method) that is valid
// in DGate but behaves differently than on Cloudflare.
type workerChecker struct {
	*tree
	variables      map[unistring.String]bool // the module-level variables; nil if the module is not a Worker
	fetchObject    span                      // range of the object literal that has the fetch method
	setsGzipHeader bool                      // the code sets Content-Encoding: gzip without the encodeBody option
}

// newWorkerChecker returns the checker for a bundle. The bundle counts as a Worker if one of the author's variables
// holds an object literal with a fetch member.
func newWorkerChecker(t *tree) workerChecker {
	w := workerChecker{tree: t}
	walk(t.Program, func(node any) {
		if block, ok := node.(*ast.BlockStatement); ok && w.variables == nil {
			w.variables, w.fetchObject = workerVariables(t, block)
		}
	})

	w.setsGzipHeader = w.variables != nil && !strings.Contains(t.text, "encodeBody") && gzipHeader.MatchString(t.text)
	return w
}

// workerVariables returns the variables that a block declares, and the last object literal with a fetch member that the
// author's code assigns to one of them. names is nil if there is no such literal.
func workerVariables(t *tree, block *ast.BlockStatement) (names map[unistring.String]bool, fetchObject span) {
	names = map[unistring.String]bool{}
	found := false
	for _, statement := range block.List {
		declaration, ok := statement.(*ast.VariableStatement) // esbuild declares module variables with var
		if !ok {
			continue
		}
		for _, b := range declaration.List {
			eachBoundIdentifier(b.Target, func(id *ast.Identifier) { names[id.Name] = true })
			// Code in a third-party package has no editable position.
			if objectMembers(b.Initializer)["fetch"] != nil && t.editablePosition(b.Idx0()) != "" {
				fetchObject = spanOf(b.Initializer)
				found = true
			}
		}
	}

	if !found {
		return nil, span{}
	}
	return names, fetchObject
}

// These patterns are matched against esbuild's output, so they can rely on its formatting. requestBodyRead finds a call
// that reads the request's body, such as request.text().
var (
	requestBodyRead = regexp.MustCompile(`(\(|=> )req\w*(\.clone\(\))?\.(text|json|arrayBuffer|bytes|blob|formData)\(`)
	gzipHeader      = regexp.MustCompile(`(?i)"content-encoding"[:,] "gzip"`)
)

// textOf returns the code of a node in the bundle, up to 4 KiB.
func (w workerChecker) textOf(n ast.Node) string {
	from := max(int(n.Idx0())-w.File.Base(), 0)
	to := max(from, int(n.Idx1())-w.File.Base())
	// Limit the length, so that searching the text of nested nodes does not take quadratic time.
	return w.text[from:min(to, from+4096, len(w.text))]
}

// differenceWarning returns a warning if node behaves differently than on Cloudflare, or else "".
func (w workerChecker) differenceWarning(node any) string {
	if w.variables == nil {
		return ""
	}

	switch n := node.(type) {
	case *ast.NewExpression:
		return w.constructorWarning(n)
	case *ast.CallExpression:
		return w.callWarning(n)
	case *ast.UnaryExpression:
		if n.Operator == jstoken.INCREMENT {
			return w.counterWarning(n.Operand)
		}
	case *ast.AssignExpression:
		if n.Operator == jstoken.PLUS { // the operator +=
			return w.counterWarning(n.Left)
		}
	}
	return ""
}

// constructorWarning is differenceWarning for the creation of a stream.
func (w workerChecker) constructorWarning(n *ast.NewExpression) string {
	if isIdentifierNamed(n.Callee, "CompressionStream") && strings.Contains(w.textOf(n), `"gzip"`) &&
		w.setsGzipHeader {
		return "Workers compresses gzip data again if a response has Content-Encoding: gzip, but DGate does not; set encodeBody: \"manual\" for the same result in both"
	}
	if isIdentifierNamed(n.Callee, "ReadableStream") && failsBeforeFirstChunk(w.textOf(n)) {
		return "if a response stream fails before its first chunk, the client gets 500, where Workers aborts a 200; enqueue a chunk first"
	}
	return ""
}

// callWarning is differenceWarning for a call of waitUntil or fetch.
func (w workerChecker) callWarning(n *ast.CallExpression) string {
	if hasNamePrefix(n.Callee, "waitUntil") && requestBodyRead.MatchString(w.textOf(n)) {
		return "reading the request in waitUntil delays the response until the upload ends, where Workers rejects the read; await the body first"
	}
	if isIdentifierNamed(n.Callee, "fetch") && len(n.ArgumentList) == 2 {
		options := objectMembers(n.ArgumentList[1])
		body := options["body"]
		// The body is that of a request if it is written like request.body.
		if options["redirect"] == nil && hasNamePrefix(body, "body") && strings.Contains(w.textOf(body), "req") {
			return "with a streamed body, fetch returns a 307 or 308 response, where Workers rejects; set the option redirect to \"manual\" or \"error\""
		}
	}
	return ""
}

// counterWarning is differenceWarning for counter, the target of ++ or +=. It warns if the Worker's object increments a
// module-level variable.
func (w workerChecker) counterWarning(counter ast.Expression) string {
	if id, ok := counter.(*ast.Identifier); ok && w.variables[id.Name] && w.fetchObject.contains(id.Idx) {
		return "this module variable counts per VM, and concurrent requests use different VMs; to count all requests, use dgate/limit or a document"
	}
	return ""
}

// failsBeforeFirstChunk reports whether the source code of a ReadableStream raises an error before its first call of
// enqueue.
func failsBeforeFirstChunk(code string) bool {
	code, _, _ = strings.Cut(code, ".enqueue(")
	return strings.Contains(code, "throw ") || strings.Count(code, ".error(") > strings.Count(code, "console.error(")
}

// discardsTimerID reports whether a statement sets a timer and discards its ID.
func discardsTimerID(s ast.Statement) bool {
	statement, ok := s.(*ast.ExpressionStatement)
	if !ok {
		return false
	}
	call, ok := statement.Expression.(*ast.CallExpression)
	return ok && (isIdentifierNamed(call.Callee, "setTimeout") || isIdentifierNamed(call.Callee, "setInterval"))
}

// brotliWarning returns a warning if name and value are the header Content-Encoding: br, or else "".
func brotliWarning(name, value ast.Expression) string {
	if keyName(value) != "br" || !strings.EqualFold(keyName(name).String(), "Content-Encoding") {
		return ""
	}
	return "Content-Encoding: br does not compress the body; unless it is compressed already, use gzip or Caddy's encode directive"
}

// hasNamePrefix reports whether e is a variable or property whose name starts with prefix.
func hasNamePrefix(e ast.Expression, prefix string) bool {
	if dot, ok := e.(*ast.DotExpression); ok {
		e = &dot.Identifier
	}
	id, ok := e.(*ast.Identifier)
	return ok && strings.HasPrefix(id.Name.String(), prefix)
}
