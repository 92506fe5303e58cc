package htmlrewriter

import (
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/htmlrewriter/markup"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// shapes describes the JavaScript objects that HTMLRewriter handlers receive: the class name, properties and methods
// for each kind of [markup.Unit].
var shapes = map[markup.Kind]struct {
	name                string
	properties, methods []string
}{
	markup.Element: {
		name:       "Element",
		properties: []string{"tagName", "namespaceURI", "attributes", "removed", "selfClosing", "canHaveContent"},
		methods: []string{
			"getAttribute", "hasAttribute", "setAttribute", "removeAttribute", "before", "after", "prepend", "append",
			"replace", "setInnerContent", "remove", "removeAndKeepContent", "onEndTag",
		},
	},
	markup.EndTag: {name: "EndTag", properties: []string{"name"}, methods: []string{"before", "after", "remove"}},
	markup.Text: {
		name:       "Text",
		properties: []string{"text", "lastInTextNode", "removed"},
		methods:    []string{"before", "after", "replace", "remove"},
	},
	markup.Comment: {
		name:       "Comment",
		properties: []string{"text", "removed"},
		methods:    []string{"before", "after", "replace", "remove"},
	},
	markup.Doctype:     {name: "Doctype", properties: []string{"name", "publicId", "systemId"}},
	markup.DocumentEnd: {name: "DocumentEnd", methods: []string{"append"}},
}

// classes caches one VM's prototypes for the classes listed in shapes.
type classes struct{ prototypes map[markup.Kind]*goja.Object }

type classesKey struct{}

func classesOf(vm *js.VM) *classes {
	return vm.CachedValue(classesKey{}, func(*js.VM) any { return &classes{map[markup.Kind]*goja.Object{}} }).(*classes)
}

// wrapUnit wraps s.unit in a new JavaScript object, to be passed to the script's handlers.
func (c *classes) wrapUnit(s *session) goja.Value {
	vm := s.vm
	kind := s.unit.Kind
	proto := c.prototypes[kind]
	if proto == nil {
		proto = newPrototype(vm, kind)
		c.prototypes[kind] = proto
	}

	obj := vm.Runtime().NewDynamicObject(&view{session: s, Unit: s.unit})
	vm.Must(obj.SetPrototype(proto))
	return obj
}

// newPrototype returns the prototype with the methods for one kind of unit.
func newPrototype(vm *js.VM, kind markup.Kind) *goja.Object {
	proto := vm.Runtime().NewObject()
	shape := shapes[kind]
	vm.Must(proto.SetSymbol(goja.SymToStringTag, vm.Runtime().ToValue(shape.name)))

	for _, name := range shape.methods {
		method := methods[name]
		checked := func(call goja.FunctionCall) goja.Value {
			v, ok := native.GoData[*view](call.This)
			if !ok || v.Kind != kind {
				vm.ThrowType("HTMLRewriter: %s must be called on its %s", name, shape.name)
			}

			v.checkStillCurrent()
			if result := method(v, call); result != nil {
				return result
			}
			return call.This
		}
		native.DefineMember(vm, proto, name, vm.NewFunction(name, 0, checked))
	}
	return proto
}

// methods implements the methods of the objects that handlers receive, such as Element. If a function returns nil, the
// JavaScript method returns "this", which allows chaining.
var methods = map[string]func(*view, goja.FunctionCall) goja.Value{
	"before":               insertMethod((*markup.Unit).Before),
	"after":                insertMethod((*markup.Unit).After),
	"prepend":              insertMethod((*markup.Unit).Prepend),
	"append":               insertMethod((*markup.Unit).Append),
	"replace":              insertMethod((*markup.Unit).Replace),
	"setInnerContent":      insertMethod((*markup.Unit).SetInnerContent),
	"remove":               func(v *view, _ goja.FunctionCall) goja.Value { v.Remove(); return nil },
	"removeAndKeepContent": func(v *view, _ goja.FunctionCall) goja.Value { v.RemoveAndKeepContent(); return nil },
	"getAttribute": func(v *view, call goja.FunctionCall) goja.Value {
		return v.stringOrNull(v.Attribute(v.encode(call.Argument(0))))
	},
	"hasAttribute": func(v *view, call goja.FunctionCall) goja.Value {
		_, ok := v.Attribute(v.encode(call.Argument(0)))
		return v.session.vm.Runtime().ToValue(ok)
	},
	"setAttribute": func(v *view, call goja.FunctionCall) goja.Value {
		v.must("setAttribute", v.SetAttribute(v.encode(call.Argument(0)), v.encode(call.Argument(1))))
		return nil
	},
	"removeAttribute": func(v *view, call goja.FunctionCall) goja.Value {
		v.RemoveAttribute(v.encode(call.Argument(0)))
		return nil
	},
	"onEndTag": func(v *view, call goja.FunctionCall) goja.Value {
		if v.Void { // a void element, such as <br>, has neither content nor an end tag
			v.session.vm.ThrowType("HTMLRewriter: onEndTag: <%s> has no end tag: check canHaveContent first", v.Name)
		}
		list, _ := v.OnEndTag.([]goja.Callable)
		v.OnEndTag = append(list, native.RequireFunction(v.session.vm, "HTMLRewriter: onEndTag", call.Argument(0)))
		return goja.Undefined()
	},
}

var escaper = strings.NewReplacer("&", "&amp;", "<", "&lt;", ">", "&gt;")

// insertMethod wraps insert as a JavaScript method that takes the arguments (content, options).
func insertMethod(insert func(*markup.Unit, *markup.Content)) func(*view, goja.FunctionCall) goja.Value {
	return func(v *view, call goja.FunctionCall) goja.Value {
		content := v.session.readContent(call.Argument(0), call.Argument(1))
		insert(v.Unit, content)
		return nil
	}
}

// readContent converts the arguments (content, options) of a method that inserts content. For a stream or a Response,
// the result is filled in later, before the session advances.
func (s *session) readContent(value, optionsArg goja.Value) *markup.Content {
	options, hasOptions := optionsArg.(*goja.Object)
	if !hasOptions && !native.IsNullish(optionsArg) {
		s.vm.ThrowType("HTMLRewriter: expected options such as { html: true }, got %s", native.TypeName(optionsArg))
	}
	isHTML := hasOptions && native.Truthy(options.Get("html"))

	content := new(markup.Content)
	fill := func(text goja.Value) {
		content.HTML = text.String()
		if !isHTML {
			content.HTML = escaper.Replace(content.HTML)
		}
		content.HTML = s.charset.encode(content.HTML)
	}
	obj, isObject := value.(*goja.Object)
	if !isObject {
		fill(value)
		return content
	}

	// readInsertedContent passes the object's text to fillFunc. If it does so later, it returns a promise.
	fillFunc := s.vm.NewFunction("fill", 1, func(call goja.FunctionCall) goja.Value {
		fill(call.Argument(0))
		return goja.Undefined()
	})
	promise := native.Invoke(s.readInsertedContent, goja.Undefined(), obj, fillFunc)
	if !native.IsNullish(promise) {
		s.pendingReads = append(s.pendingReads, promise)
	}
	return content
}

// view is the goja.DynamicObject through which a handler accesses an element, text or other [markup.Unit].
type view struct {
	session *session
	*markup.Unit
}

// checkStillCurrent throws if the rewriter has moved on from the unit.
func (v *view) checkStillCurrent() {
	if v.session.unit != v.Unit {
		v.session.vm.ThrowType(
			"HTMLRewriter: this %s is no longer valid: use it only in its handler, and await asynchronous work there",
			shapes[v.Kind].name,
		)
	}
}

func (v *view) must(what string, err error) {
	if err != nil {
		v.session.vm.ThrowType("HTMLRewriter: %s: %v", what, err)
	}
}

// encode converts a JavaScript value to text in the document's charset.
func (v *view) encode(text goja.Value) string { return v.session.charset.encode(text.String()) }

// decodedString decodes text from the document's charset, and returns it as a JavaScript string.
func (v *view) decodedString(text string) goja.Value {
	return v.session.vm.Runtime().ToValue(v.session.charset.decode(text))
}

// stringOrNull is like decodedString, but returns null if ok is false.
func (v *view) stringOrNull(text string, ok bool) goja.Value {
	if !ok {
		return goja.Null()
	}
	return v.decodedString(text)
}

// Get implements [goja.DynamicObject].
func (v *view) Get(key string) goja.Value {
	if !v.Has(key) {
		return nil
	}

	v.checkStillCurrent()
	rt := v.session.vm.Runtime()
	switch key {
	case "name", "tagName":
		if v.Kind == markup.Doctype {
			return v.stringOrNull(v.DoctypeField("name"))
		}
		return v.decodedString(v.Name)
	case "publicId", "systemId":
		return v.stringOrNull(v.DoctypeField(strings.TrimSuffix(key, "Id")))
	case "text":
		return v.decodedString(v.Text())
	case "namespaceURI":
		return rt.ToValue(v.Namespace)
	case "removed":
		return rt.ToValue(v.Removed)
	case "selfClosing":
		return rt.ToValue(v.SelfClosing)
	case "canHaveContent":
		return rt.ToValue(!v.Void)
	case "lastInTextNode":
		return rt.ToValue(v.EndsTextNode)
	}

	// The remaining property is "attributes".
	pairs := make([]any, len(v.Attributes()))
	for i, a := range v.Attributes() {
		pairs[i] = rt.NewArray(v.decodedString(a.Name), v.decodedString(a.Value))
	}
	return native.Iterate(v.session.vm, rt.NewArray(pairs...))
}

// Set implements [goja.DynamicObject].
func (v *view) Set(key string, value goja.Value) bool {
	v.checkStillCurrent()
	switch {
	case v.Kind == markup.Element && key == "tagName", v.Kind == markup.EndTag && key == "name":
		v.must(key, v.Rename(v.encode(value)))
	case v.Kind == markup.Comment && key == "text":
		v.must(key, v.SetText(v.encode(value)))
	default:
		v.session.vm.ThrowType(
			"HTMLRewriter: %s.%s cannot be set: use a method such as replace or setAttribute", shapes[v.Kind].name, key,
		)
	}
	return true
}

// Has implements [goja.DynamicObject].
func (v *view) Has(key string) bool { return slices.Contains(v.Keys(), key) }

// Delete implements [goja.DynamicObject].
func (v *view) Delete(key string) bool { return !v.Has(key) }

// Keys implements [goja.DynamicObject].
func (v *view) Keys() []string { return shapes[v.Kind].properties }
