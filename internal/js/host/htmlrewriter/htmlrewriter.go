// Package htmlrewriter implements the global HTMLRewriter, with the API of Cloudflare Workers. Package markup does the
// rewriting, and this package calls the script's handlers. A class written in JavaScript connects the streams and
// awaits promises.
package htmlrewriter

import (
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/htmlrewriter/markup"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed htmlrewriter.js
var source string

var script = native.NewScript("HTMLRewriter", source, native.PassAsObject(
	native.Function("rule", 2, newRule),
	native.Function("open", 3, open),
	native.Function("write", 2, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		data, ok := vm.BytesOf(call.Argument(1))
		if !ok {
			vm.ThrowType(
				"HTMLRewriter: expected bytes or a string as a chunk of the body, got %s",
				native.TypeName(call.Argument(1)),
			)
		}
		s := sessionOf(call)
		s.doc.Write(data)
		s.hasNewInput = true
		return goja.Undefined()
	}),
	native.Function("close", 1, func(_ *js.VM, call goja.FunctionCall) goja.Value {
		s := sessionOf(call)
		s.doc.Close()
		s.hasNewInput = true
		return goja.Undefined()
	}),
	native.Function("run", 1, func(_ *js.VM, call goja.FunctionCall) goja.Value { return sessionOf(call).run() }),
	native.Function("take", 1, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		if out := sessionOf(call).doc.TakeOutput(); len(out) > 0 {
			return native.Uint8Array(vm, out)
		}
		return goja.Undefined()
	}),
))

// Global returns the HTMLRewriter class.
func Global() js.Global { return script.Exports("HTMLRewriter")[0] }

// maxRules limits the number of rules per rewriter, because each element is tested against every selector.
const maxRules = 1000

// rule holds the selector and handlers that a script passed to HTMLRewriter.on or HTMLRewriter.onDocument.
type rule struct {
	native.Opaque
	markup.Rule
	this     goja.Value
	handlers map[markup.Kind]goja.Callable
}

// newRule implements rule(handlers, selector) for htmlrewriter.js. selector is undefined if the handlers were passed to
// HTMLRewriter.onDocument.
func newRule(vm *js.VM, call goja.FunctionCall) goja.Value {
	r := &rule{this: call.Argument(0), handlers: map[markup.Kind]goja.Callable{}}
	selector := call.Argument(1)
	if goja.IsUndefined(selector) {
		r.loadHandlers(vm, "HTMLRewriter.onDocument", documentHandlerNames)
		return vm.Runtime().NewDynamicObject(r)
	}

	const apiName = "HTMLRewriter.on"
	var err error
	if r.Selector, err = markup.ParseSelector(selector.String()); err != nil {
		vm.ThrowType("%s: %v", apiName, err)
	}
	r.loadHandlers(vm, apiName, elementHandlerNames)
	return vm.Runtime().NewDynamicObject(r)
}

// The names of the handlers that HTMLRewriter.on and HTMLRewriter.onDocument accept, by the kind of document part.
var (
	elementHandlerNames = map[markup.Kind]string{
		markup.Element: "element",
		markup.Text:    "text",
		markup.Comment: "comments",
	}
	documentHandlerNames = map[markup.Kind]string{
		markup.Text:        "text",
		markup.Comment:     "comments",
		markup.Doctype:     "doctype",
		markup.DocumentEnd: "end",
	}
)

// loadHandlers sets r.handlers and r.Kinds from the named methods of r.this. It throws, naming apiName, unless that is
// an object whose handlers are functions.
func (r *rule) loadHandlers(vm *js.VM, apiName string, names map[markup.Kind]string) {
	obj, ok := r.this.(*goja.Object)
	if _, isFunction := goja.AssertFunction(r.this); !ok || isFunction {
		vm.ThrowType(
			"%s: expected an object with handlers, such as { text(chunk) {} }, got %s",
			apiName,
			native.TypeName(r.this),
		)
	}

	// The kinds are bit flags from Element to DocumentEnd.
	for kind := markup.Element; kind <= markup.DocumentEnd; kind <<= 1 {
		name, accepted := names[kind]
		if !accepted {
			continue
		}
		if v := obj.Get(name); !native.IsNullish(v) {
			r.handlers[kind] = native.RequireFunction(vm, apiName+": "+name, v)
			r.Kinds |= kind
		}
	}
}

// session holds the state for rewriting one document.
type session struct {
	native.Opaque
	vm                  *js.VM
	classes             *classes
	charset             charset
	rules               []*rule
	readInsertedContent goja.Callable // read(content, fill) passes the text of content to fill, and returns a promise
	doc                 *markup.Rewriter
	hasNewInput         bool // whether doc.Write or doc.Close was called since the last call of advance

	unit           *markup.Unit // the tag, text or comment that is being passed to handlers, or nil
	object         goja.Value   // the JavaScript object for unit
	handlersCalled int          // the number of handlers already called for unit
	pendingReads   []goja.Value // promises for streams and Responses that handlers inserted; awaited before advancing
}

func sessionOf(call goja.FunctionCall) *session {
	s, _ := native.GoData[*session](call.Argument(0))
	return s
}

// open implements open(rules, contentType, read) for htmlrewriter.js. It returns a session that rewrites one document.
func open(vm *js.VM, call goja.FunctionCall) goja.Value {
	s := &session{
		vm:                  vm,
		classes:             classesOf(vm),
		readInsertedContent: native.RequireFunction(vm, "read", call.Argument(2)),
	}
	var err error
	if s.charset, err = charsetOf(native.StringOrEmpty(call.Argument(1))); err != nil {
		vm.ThrowType("HTMLRewriter.transform: %v", err)
	}

	var rules []markup.Rule
	vm.Runtime().ForOf(call.Argument(0), func(v goja.Value) bool {
		r, _ := native.GoData[*rule](v)
		s.rules = append(s.rules, r)
		rules = append(rules, r.Rule)
		return true
	})

	if len(rules) > maxRules {
		vm.ThrowType(
			"HTMLRewriter.transform: on and onDocument may be called at most %d times, got %d", maxRules, len(rules),
		)
	}

	s.doc = markup.New(rules, vm.Limits().Body, s.charset.decode)
	return vm.Runtime().NewDynamicObject(s)
}

// run rewrites the buffered input and calls the script's handlers until it has to pause. Its result tells
// htmlrewriter.js how to continue: a promise must be awaited, "input" asks for more input, "output" asks to collect the
// buffered output, and "done" means that the document is complete.
func (s *session) run() goja.Value {
	for {
		if handler, this := s.nextHandler(); handler != nil {
			result, ok := native.Invoke(handler, this, s.object).(*goja.Object)
			if ok && native.Truthy(result.Get("then")) { // an async handler has returned a promise
				return result
			}
			continue
		}

		if len(s.pendingReads) > 0 {
			promise := s.pendingReads[0]
			s.pendingReads = s.pendingReads[1:]
			return promise
		}

		s.advance()
		switch {
		case s.unit != nil: // the next iteration calls its handlers
		case s.doc.Done():
			return s.vm.Runtime().ToValue("done")
		case s.doc.NeedsInput():
			return s.vm.Runtime().ToValue("input")
		default:
			return s.vm.Runtime().ToValue("output")
		}
	}
}

// nextHandler returns the next handler for s.unit with its receiver, or nil once all have been called.
func (s *session) nextHandler() (handler goja.Callable, this goja.Value) {
	if s.unit == nil {
		return nil, nil
	}

	i := s.handlersCalled
	s.handlersCalled++
	if s.unit.Kind == markup.EndTag {
		if list, _ := s.unit.OnEndTag.([]goja.Callable); i < len(list) {
			return list[i], goja.Undefined()
		}
	} else if i < len(s.unit.Rules) {
		r := s.rules[s.unit.Rules[i]]
		return r.handlers[s.unit.Kind], r.this
	}
	return nil, nil
}

// advance sets s.unit to the next part of the document that has a handler, or to nil if the rewriter has paused or
// finished. The time spent scanning large input is not charged to the CPU limit.
func (s *session) advance() {
	size := 0
	if s.hasNewInput {
		size = s.doc.Buffered()
		s.hasNewInput = false
	}

	var err error
	s.vm.RunOutsideCPULimit(size, func() { s.unit, err = s.doc.Next() })
	if err != nil {
		s.vm.Throw(&js.LimitError{Kind: js.Body, Message: "HTMLRewriter: " + err.Error()})
	}

	s.handlersCalled = 0
	if s.unit != nil {
		s.object = s.classes.wrapUnit(s)
	}
}
