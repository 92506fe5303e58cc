// Package urlpattern implements the global URLPattern using github.com/dunglas/go-urlpattern. The class is written in
// JavaScript and loaded on first use.
package urlpattern

import (
	_ "embed" // for go:embed
	"errors"
	"fmt"
	"regexp"
	"sync"

	"github.com/dop251/goja"
	spec "github.com/dunglas/go-urlpattern"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Size limits in bytes. They are needed because compiling and matching cannot be interrupted, and the URL parser takes
// quadratic time on some inputs.
const (
	maxPattern = 4 << 10
	maxInput   = 16 << 10
)

//go:embed urlpattern.js
var source string

var script = native.NewScript("URLPattern", source, native.PassAsObject(
	native.Function("compile", 3, compile),
	native.Function("test", 3, func(vm *js.VM, call goja.FunctionCall) goja.Value {
		_, result := match(vm, call)
		return vm.Runtime().ToValue(result != nil)
	}),
	native.Function("exec", 3, exec),
))

// Global returns the URLPattern class.
func Global() js.Global { return script.Exports("URLPattern")[0] }

// components lists the parts of a URL. Every per-component array in this package uses the same order.
var components = [...]string{"protocol", "username", "password", "hostname", "port", "pathname", "search", "hash"}

// pattern is a compiled URLPattern. Its JavaScript properties are hasRegExpGroups and the normalized pattern string of
// each URL component.
type pattern struct {
	native.Opaque
	vm     *js.VM
	spec   *spec.URLPattern
	texts  [len(components)]string
	groups [len(components)][]group
}

// Get implements [goja.DynamicObject].
func (p *pattern) Get(key string) goja.Value {
	for i, name := range components {
		if key == name {
			return p.vm.Runtime().ToValue(p.texts[i])
		}
	}
	if key == "hasRegExpGroups" {
		return p.vm.Runtime().ToValue(p.spec.HasRegexpGroups())
	}
	return nil
}

// setOperation matches the set operators -- and && in a character class. compile rejects patterns that use them,
// because Go's regexp package would treat them as literal characters.
var setOperation = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(?:\\.|[^\\])*\[(?:\\.|[^\\\]]|\[(?:\\.|[^\\\]])*\])*(?:--|&&)`)
})

// compile implements compile(input, base, ignoreCase) for urlpattern.js. input is a pattern string or an object with a
// pattern for each URL component. It throws a TypeError for an invalid pattern.
func compile(vm *js.VM, call goja.FunctionCall) goja.Value {
	options := &spec.Options{IgnoreCase: call.Argument(2).ToBoolean()}
	var compiled *spec.URLPattern
	var err error
	if init, ok := call.Argument(0).(*goja.Object); ok {
		compiled, err = readInit(vm, init, maxPattern).New(options)
	} else {
		text := boundedText(vm, "the pattern", call.Argument(0), maxPattern)
		baseURL := boundedText(vm, "baseURL", call.Argument(1), maxInput)
		compiled, err = spec.New(text, baseURL, options)
	}

	if err != nil {
		reason := err.Error()
		if errors.Is(err, spec.ErrType) { // the library's message does not say what to change
			reason = `check its brackets and group names, and escape a literal ":", "(" or "{" with a backslash`
		}
		vm.ThrowType("URLPattern: invalid pattern %s: %s", vm.Inspect(call.Argument(0)), reason)
	}
	return vm.Runtime().NewDynamicObject(newPattern(vm, compiled))
}

// newPattern finds the groups in each component of a compiled pattern. It throws a TypeError if one of them uses a set
// operation.
func newPattern(vm *js.VM, compiled *spec.URLPattern) *pattern {
	p := &pattern{
		vm:   vm,
		spec: compiled,
		texts: [...]string{
			compiled.Protocol(), compiled.Username(), compiled.Password(), compiled.Hostname(),
			compiled.Port(), compiled.Pathname(), compiled.Search(), compiled.Hash(),
		},
	}

	for i, name := range components {
		p.groups[i] = groupsOf(p.texts[i], name == "pathname") // a slash is special in the pathname
		for _, g := range p.groups[i] {
			if setOperation().MatchString(g.source) {
				vm.ThrowType(
					"URLPattern: %s: the set operations -- and && are not supported: list the characters in %s",
					name,
					g.source,
				)
			}
		}
	}
	return p
}

// match matches a URL against a pattern. The JavaScript arguments are (pattern, input, base). The match result is nil
// if the URL does not match.
func match(vm *js.VM, call goja.FunctionCall) (*pattern, *spec.URLPatternResult) {
	p, _ := native.GoData[*pattern](call.Argument(0))
	if init, ok := call.Argument(1).(*goja.Object); ok {
		return p, p.spec.ExecInit(readInit(vm, init, maxInput))
	}
	return p, p.spec.Exec(
		boundedText(vm, "the URL", call.Argument(1), maxInput), boundedText(vm, "baseURL", call.Argument(2), maxInput),
	)
}

// exec implements exec(pattern, input, base). It returns an object with the input and the captured groups of each URL
// component, or null if the URL does not match.
func exec(vm *js.VM, call goja.FunctionCall) goja.Value {
	p, matched := match(vm, call)
	if matched == nil {
		return goja.Null()
	}

	rt := vm.Runtime()
	result := rt.NewObject()
	componentMatches := [...]spec.URLPatternComponentResult{ // in the order of components
		matched.Protocol, matched.Username, matched.Password, matched.Hostname,
		matched.Port, matched.Pathname, matched.Search, matched.Hash,
	}
	for i, componentMatch := range componentMatches {
		component := rt.NewObject()
		groups := groupsObject(vm, p.groups[i], componentMatch.Groups)
		native.Set(vm, component, "input", rt.ToValue(componentMatch.Input))
		native.Set(vm, component, "groups", groups)
		native.Set(vm, result, components[i], component)
	}
	return result
}

// groupsObject returns an object with the captured text of each group. An optional group that has matched nothing is
// undefined.
func groupsObject(vm *js.VM, groups []group, captured map[string]string) *goja.Object {
	const writable, configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE
	rt := vm.Runtime()
	obj := rt.NewObject()
	for _, g := range groups {
		v := goja.Undefined()
		if s := captured[g.name]; s != "" || !g.optional {
			v = rt.ToValue(s)
		}
		vm.Must(obj.DefineDataProperty(g.name, v, writable, configurable, enumerable))
	}
	return obj
}

// readInit converts an object with URL components, each of at most limit bytes.
func readInit(vm *js.VM, obj *goja.Object, limit int) *spec.URLPatternInit {
	readComponent := func(name string, limit int) *string {
		if v := obj.Get(name); !native.IsNullish(v) {
			return new(boundedText(vm, name, v, limit))
		}
		return nil
	}

	return &spec.URLPatternInit{
		BaseURL:  readComponent("baseURL", maxInput),
		Protocol: readComponent("protocol", limit),
		Username: readComponent("username", limit),
		Password: readComponent("password", limit),
		Hostname: readComponent("hostname", limit),
		Port:     readComponent("port", limit),
		Pathname: readComponent("pathname", limit),
		Search:   readComponent("search", limit),
		Hash:     readComponent("hash", limit),
	}
}

// boundedText converts v to a string, and throws if it exceeds limit bytes. Treating an oversized URL as a mismatch
// instead would let it bypass a script that blocks matching URLs.
func boundedText(vm *js.VM, what string, v goja.Value, limit int) string {
	s := native.StringOrEmpty(v)
	if len(s) > limit {
		vm.Throw(&js.RangeError{
			Message: fmt.Sprintf("URLPattern: %s must have at most %d bytes, got %d", what, limit, len(s)),
		})
	}
	return s
}
