package condition

import (
	"crypto/x509/pkix"
	"errors"
	"math"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"sync"

	"cel.dev/cel-go/cel"
	"cel.dev/cel-go/common/types"
	"cel.dev/cel-go/common/types/ref"
	"cel.dev/cel-go/interpreter"
	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
)

// These are the names of the variable and the functions in the CEL environment. Each function reads a placeholder.
const (
	requestVar      = when.RequestVar
	placeholderFunc = when.PlaceholderFunc // returns '' for an unset placeholder
	nullableFunc    = "ph_or_null"
	typedFunc       = "ph_typed"   // for comparisons with a boolean or a number, which no string equals
	orderedFunc     = "ph_ordered" // like typedFunc, but for < and >, where an unset placeholder is ''
	stringFunc      = "ph_string"  // for comparisons with a string, which the number in {port} never equals
	listFunc        = "ph_list"    // for the right side of in
	itemsFunc       = "ph_items"   // see [Condition.MatchingAnyItem]
	typedItemsFunc  = "ph_typed_items"
)

var requestType = sync.OnceValue(func() *cel.Type { return cel.OpaqueType("http.Request") })

// Compiler compiles the conditions of one configuration.
type Compiler struct {
	ctx caddy.Context
	env func() (*cel.Env, error)
}

// NewCompiler returns a compiler. Its CEL environment is built when it compiles its first condition.
func NewCompiler(ctx caddy.Context) *Compiler {
	return &Compiler{ctx: ctx, env: sync.OnceValues(func() (*cel.Env, error) { return newEnvironment(ctx) })}
}

// newEnvironment declares the request variable, the functions that read placeholders, and the matchers.
func newEnvironment(ctx caddy.Context) (*cel.Env, error) {
	opts := []cel.EnvOption{cel.Variable(requestVar, requestType())}

	readers := map[string]valueReader{
		placeholderFunc: {unset: types.String("")},
		stringFunc:      {unset: types.String(""), formatsAsString: true},
		orderedFunc:     {unset: types.String(""), parsesStrings: true},
		nullableFunc:    {unset: types.NullValue},
		typedFunc:       {unset: types.NullValue, parsesStrings: true},
	}
	for name, reader := range readers {
		opts = append(opts, declareFunc(name, cel.StringType, cel.DynType, reader.read))
	}

	opts = append(opts,
		declareFunc(listFunc, cel.StringType, cel.ListType(cel.StringType), readList),
		declareFunc(itemsFunc, cel.StringType, cel.DynType, readItems),
		declareFunc(typedItemsFunc, cel.StringType, cel.DynType, readTypedItems),
	)

	for name := range matchers {
		match := func(in input, args ref.Val) ref.Val {
			m, err := newMatcher(ctx, name, args)
			if err != nil {
				return types.WrapErr(err)
			}
			return in.match(m)
		}
		opts = append(opts, declareFunc(name, cel.DynType, cel.BoolType, match))
	}
	return cel.NewEnv(opts...)
}

// declareFunc declares a CEL function that takes the request and one more argument, and is implemented by call.
func declareFunc(name string, argType, resultType *cel.Type, call func(input, ref.Val) ref.Val) cel.EnvOption {
	overload := cel.Overload(name, []*cel.Type{requestType(), argType}, resultType)
	binding := cel.SingletonBinaryBinding(func(r, arg ref.Val) ref.Val {
		if in, ok := r.(input); ok {
			return call(in, arg)
		}
		return types.NoSuchOverloadErr()
	})
	return cel.Function(name, overload, binding)
}

// valueReader implements a CEL function that reads a placeholder as a single value.
type valueReader struct {
	unset           ref.Val // the result for a placeholder that is unknown or empty
	parsesStrings   bool    // whether a string that represents a boolean or a number becomes one
	formatsAsString bool    // whether values of other types become strings
}

// read returns the value of the placeholder that key names.
func (v valueReader) read(in input, key ref.Val) ref.Val {
	switch value := in.placeholder(string(key.(types.String))).(type) {
	case nil:
		return v.unset
	case string:
		if value == "" { // also a missing header or claim
			return v.unset
		}
		if v.parsesStrings {
			return parseTyped(value)
		}
		return types.String(value)
	case pkix.Name:
		return types.String(value.String())
	default:
		if v.formatsAsString {
			return types.String(caddy.ToString(value))
		}
		return types.DefaultTypeAdapter.NativeToValue(value)
	}
}

// readList implements listFunc.
func readList(in input, key ref.Val) ref.Val {
	return types.NewStringList(types.DefaultTypeAdapter, in.list(string(key.(types.String))))
}

// readItems implements itemsFunc.
func readItems(in input, key ref.Val) ref.Val {
	return types.NewStringList(types.DefaultTypeAdapter, in.items(string(key.(types.String))))
}

// readTypedItems implements typedItemsFunc, which is like itemsFunc but applies [parseTyped] to each item.
func readTypedItems(in input, key ref.Val) ref.Val {
	var items []ref.Val
	for _, item := range in.items(string(key.(types.String))) {
		items = append(items, parseTyped(item))
	}
	return types.NewRefValList(types.DefaultTypeAdapter, items)
}

// parseTyped returns the boolean or number that text represents, or else text as a string.
func parseTyped(text string) ref.Val {
	if text == "true" || text == "false" {
		return types.Bool(text == "true")
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		return types.Int(n)
	}
	if n, err := strconv.ParseFloat(text, 64); err == nil && !math.IsNaN(n) {
		return types.Double(n)
	}
	return types.String(text)
}

// precompileMatcher builds a matcher with constant arguments once, instead of for each request.
func (cc *Compiler) precompileMatcher(node interpreter.Interpretable) (interpreter.Interpretable, error) {
	call, ok := node.(interpreter.InterpretableCall)
	if !ok || matchers[call.Function()].build == nil {
		return node, nil
	}
	// Argument 0 is the request, and argument 1 holds the matcher's own arguments.
	args, ok := call.Args()[1].(interpreter.InterpretableConst)
	if !ok {
		return node, nil
	}

	m, err := newMatcher(cc.ctx, call.Function(), args.Value())
	requestArg := call.Args()[:1]
	match := func(r ...ref.Val) ref.Val { return r[0].(input).match(m) }
	return interpreter.NewCall(node.ID(), call.Function(), call.OverloadID(), requestArg, match), err
}

// input is a request as CEL sees it: both the set of variables and the value of the only one.
type input struct{ r *http.Request }

// placeholder returns the value of a placeholder, or nil if it is unknown.
func (in input) placeholder(key string) any {
	if key == "http.request.method" {
		return in.r.Method
	}

	value, _ := in.r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer).Get(key)
	// A claim that has no text form, such as an object, must not look unset.
	if name, isUserField := strings.CutPrefix(key, "http.auth.user."); isUserField && value == "" {
		return request.StateOf(in.r).Script.Identity.Claims.OpaqueText(name)
	}
	return value
}

// list returns a placeholder as a list: the items of a claim, the tags of a consumer, or else its one value, if any.
func (in input) list(key string) []string {
	text := caddy.ToString(in.placeholder(key))
	if text == "" {
		return nil
	}

	name, isUserField := strings.CutPrefix(key, "http.auth.user.")
	if claims := request.StateOf(in.r).Script.Identity.Claims; claims != nil && isUserField {
		// Use the claim only if the placeholder's value comes from it. The value may instead come from the consumer of
		// an API key.
		if items := claims.AsList(name); strings.Join(items, " ") == text || claims.OpaqueText(name) == text {
			return items
		}
	}

	if isUserField && name == "tags" {
		return strings.Fields(text)
	}
	return []string{text}
}

func (in input) match(m matcher) ref.Val {
	matches, err := m.MatchWithError(in.r)
	if err != nil {
		return types.WrapErr(err)
	}
	return types.Bool(matches)
}

// The following methods make input an [interpreter.Activation] and a [ref.Val].

func (in input) ResolveName(name string) (any, bool)    { return in, name == requestVar }
func (input) Parent() interpreter.Activation            { return nil }
func (input) ConvertToNative(reflect.Type) (any, error) { return nil, errors.ErrUnsupported }
func (input) ConvertToType(ref.Type) ref.Val            { return types.NoSuchOverloadErr() }
func (in input) Equal(other ref.Val) ref.Val            { return types.Bool(other == in) }
func (input) Type() ref.Type                            { return requestType() }
func (in input) Value() any                             { return in }
