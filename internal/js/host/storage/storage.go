// Package storage implements the module "dgate/storage": a cache for values that scripts compute or fetch. There is one
// cache per process, shared by all VMs and partitioned by namespace. It is not replicated or persisted, and may evict
// any entry at any time. Durable data belongs in "dgate/state".
package storage

import (
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	"github.com/dop251/goja"
	"github.com/dustin/go-humanize"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Module returns the module "dgate/storage", backed by c.
func (c *Cache) Module() js.Module {
	return js.Module{Name: "dgate/storage", Exports: []js.Export{
		native.Function("setCache", 3, c.setCache),
		native.Function("getCache", 1, c.getCache),
		native.Function("deleteCache", 1, c.deleteCache),
	}}
}

// keyOf validates an id argument and returns its cache key.
func keyOf(vm *js.VM, what string, id goja.Value) key {
	if !goja.IsString(id) {
		vm.ThrowType("%s: expected the id of the cached value, a string, got %s", what, native.TypeName(id))
	}
	name := id.String()
	if name == "" {
		vm.ThrowType("cache id cannot be empty")
	}
	if len(name) > maxID {
		vm.Work(len(name), func() { name = fmt.Sprintf("%s%x", name[:maxID], sha256.Sum256([]byte(name))) })
	}
	return key{native.Namespace(vm, what), name}
}

// setCache implements setCache(id, value, {ttl}), which stores a copy of the value as JSON.
func (c *Cache) setCache(vm *js.VM, call goja.FunctionCall) goja.Value {
	k := keyOf(vm, "setCache", call.Argument(0))
	lives := ttl(vm, call.Argument(2))
	data := native.Rethrow(vm.Stringify(call.Argument(1)))
	if data == nil {
		vm.ThrowType("setCache: %s cannot be kept: it is not JSON", native.TypeName(call.Argument(1)))
	}
	if len(data) > maxValue {
		vm.Throw(&js.RangeError{Message: "setCache: the value is larger than " + humanize.IBytes(maxValue)})
	}
	switch s := c.storeFor(vm, k); {
	case lives == 0:
		s.remove(k)
	case lives < 0:
		s.set(k, data, time.Time{})
	default:
		s.set(k, data, vm.Now().Add(lives))
	}
	return goja.Undefined()
}

// ttl parses the ttl option. A negative result means no expiry.
func ttl(vm *js.VM, options goja.Value) time.Duration {
	const forever = -1
	if native.Missing(options) {
		return forever
	}
	obj, ok := options.(*goja.Object)
	if !ok {
		vm.ThrowType("setCache: expected options like { ttl: 60 }, got %s", native.TypeName(options))
	}
	native.WarnUnknown(vm, "setCache", obj, "ttl")
	v := obj.Get("ttl")
	if native.Missing(v) {
		return forever
	}
	seconds := v.ToFloat()
	switch {
	case !goja.IsNumber(v) || math.IsNaN(seconds):
		vm.ThrowType("setCache: expected ttl as a number of seconds, got %s", describe(v))
	case seconds < 0:
		vm.Throw(&js.RangeError{Message: "TTL cannot be negative"})
	case seconds > math.MaxInt64/float64(time.Second)/2: // effectively forever
		return forever
	}
	return time.Duration(seconds * float64(time.Second))
}

// describe returns a number's value, or the type of anything else, for error messages.
func describe(v goja.Value) string {
	if goja.IsNumber(v) {
		return v.String()
	}
	return native.TypeName(v)
}

// getCache implements getCache(id), which returns a copy of the value or null.
func (c *Cache) getCache(vm *js.VM, call goja.FunctionCall) goja.Value {
	k := keyOf(vm, "getCache", call.Argument(0))
	data := c.storeFor(vm, k).get(k)
	if data == nil {
		return goja.Null()
	}
	return native.ParseJSON(vm, data)
}

// deleteCache implements deleteCache(id), which reports whether the entry existed.
func (c *Cache) deleteCache(vm *js.VM, call goja.FunctionCall) goja.Value {
	k := keyOf(vm, "deleteCache", call.Argument(0))
	return vm.Runtime().ToValue(c.storeFor(vm, k).remove(k))
}
