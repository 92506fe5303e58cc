package storage

import (
	"context"
	_ "embed" // for compute.js

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

const getOrSet = "getOrSetCache"

//go:embed compute.js
var computeSource string

// getOrSetCache returns the function that scripts import as getOrSetCache.
func (c *Cache) getOrSetCache() js.Export {
	needs := native.PassAsObject(native.Function("join", 3, c.join), domexception.Global())
	return native.NewScript("dgate/storage", computeSource, needs).Exports(getOrSet)[0]
}

// join is called by compute.js with the arguments of getOrSetCache: a key, a function that computes the value, and
// options. Concurrent calls for one key share a computation, which is called a flight. The result is one of these
// objects:
//
//   - {finish, fail} if the caller leads the flight, and so must compute the value.
//   - {value} with the cached value.
//   - {value} with a promise, if another caller is computing the value. If that promise yields undefined, the object
//     has the property failure if the computation has failed, and otherwise the caller must try again.
func (c *Cache) join(vm *js.VM, call goja.FunctionCall) goja.Value {
	ttl, shared := readOptions(vm, getOrSet, call.Argument(2))
	access := c.accessOf(vm, shared)
	key := access.keyOf(vm, getOrSet, call.Argument(0))
	reportLookupToScope(vm, key)
	native.RequireFunction(vm, getOrSet, call.Argument(1)) // throws unless the argument is a function

	if _, isFunc := goja.AssertFunction(ttl); !isFunc {
		parseTTL(vm, getOrSet, ttl) // so that an invalid option fails even if the value is already cached
	}

	store := access.storeFor(vm, key)
	caller := access.caller
	value, flight, isLeader := store.flights().join(store, key, func() *js.Waits { return js.WaitsOf(vm) })

	result := vm.Runtime().CreateObject(nil)
	switch {
	case isLeader:
		l := &leader{vm: vm, callCtx: vm.Context(), caller: caller, store: store, flight: flight, ttl: ttl}
		// Abandon the flight if this call ends without a result.
		l.unwatch = context.AfterFunc(l.callCtx, func() { store.flights().end(flight, outcome{}, nil) })
		native.Set(vm, result, "finish", vm.Runtime().ToValue(l.finish))
		native.Set(vm, result, "fail", vm.Runtime().ToValue(l.fail))
	case flight != nil:
		awaitFlight(vm, result, flight, caller, key.namespace)
	default:
		native.Set(vm, result, "value", decodeValue(vm, value))
	}
	return result
}

// awaitFlight sets result.value to a promise for the value that another caller is computing in the given namespace. It
// sets result.failure before that promise is fulfilled.
func awaitFlight(vm *js.VM, result *goja.Object, f *flight, caller Caller, namespace string) {
	stopFollowing := js.WaitsOf(vm).Follow(f.waits)
	wait := func(ctx context.Context) (outcome, error) {
		defer stopFollowing()
		defer caller.reportSharedUse(namespace)
		return f.wait(ctx)
	}
	deliver := func(vm *js.VM, o outcome) goja.Value {
		native.Set(vm, result, "failure", parseOutcome(vm, o.failure))
		return parseOutcome(vm, o.value)
	}
	native.Set(vm, result, "value", js.Async(vm, wait, deliver))
}

func parseOutcome(vm *js.VM, value []byte) goja.Value {
	if value == nil {
		return goja.Undefined()
	}
	return decodeValue(vm, value)
}

// leader is the caller that computes the value of a flight. It abandons the flight if its call ends first.
type leader struct {
	vm      *js.VM
	callCtx context.Context
	unwatch func() bool
	caller  Caller
	store   store
	flight  *flight
	ttl     goja.Value
}

// finish implements finish(value). It returns a copy of the value, so that the leader gets the same as every other
// caller.
func (l *leader) finish(call goja.FunctionCall) goja.Value {
	vm := l.vm
	ttl := l.ttl
	data := encodeValue(vm, getOrSet, call.Argument(0))
	if fn, ok := goja.AssertFunction(ttl); ok {
		ttl = native.Invoke(fn, goja.Undefined(), call.Argument(0))
		if native.IsNullish(ttl) {
			vm.ThrowType("%s: the ttl function returned %s, expected a number of seconds", getOrSet, ttl)
		}
	}

	duration := parseTTL(vm, getOrSet, ttl)
	l.end(outcome{value: data}, func() { save(vm, l.store, l.flight.key, data, duration) })
	return decodeValue(vm, data)
}

// fail implements fail(failure), whose argument is JSON, or undefined to abandon the flight. The waiting callers share
// the failure: if each tried in turn, they would queue up behind a service that is down.
func (l *leader) fail(call goja.FunctionCall) goja.Value {
	var o outcome
	if failure := call.Argument(0); goja.IsString(failure) {
		o.failure = []byte(failure.String())
	}
	l.end(o, nil)
	return goja.Undefined()
}

// end ends the flight with o, or abandons it if the leader's call has been canceled or has run out of time. save stores
// the value, and may be nil.
func (l *leader) end(o outcome, save func()) {
	l.unwatch()
	l.caller.reportSharedUse(l.flight.key.namespace)

	// In both cases, the outcome may be a consequence that concerns only the leader.
	failedTooLate := o.failure != nil && l.flight.waits.HasExpired()
	if failedTooLate || l.callCtx.Err() != nil {
		o = outcome{}
	}
	l.store.flights().end(l.flight, o, save)
}
