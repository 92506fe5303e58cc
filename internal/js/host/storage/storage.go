// Package storage implements the module "dgate/storage": a cache for values that scripts compute or fetch. There is one
// cache per process, shared by all VMs and partitioned by namespace. It is not replicated or persisted, and may evict
// any entry at any time. Durable data belongs in "dgate/state".
//
// # Source files
//
//   - storage.go has getCache, setCache and deleteCache; cache.go has the size limits and eviction.
//   - compute.go and flights.go have getOrSetCache, which computes a value once for concurrent requests.
//   - access.go and provided.go keep the values of a canary (a change that only a share of the traffic gets) apart
//     from the live ones. Each such set of values is a generation.
//   - generation.go drops values after an undo, and promotes those of a canary.
//   - rehearsal.go keeps replayed requests from changing the cache.
package storage

import (
	"crypto/sha256"
	"fmt"
	"math"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// Module returns the module "dgate/storage", backed by c.
func (c *Cache) Module() js.Module {
	return js.Module{Name: "dgate/storage", Exports: []js.Export{
		native.Function("setCache", 3, c.setCache),
		native.Function("getCache", 1, c.getCache),
		native.Function("deleteCache", 1, c.deleteCache),
		c.getOrSetCache(),
	}}
}

// keyOf validates an id argument and returns its cache key, in the generation that the caller uses. It also reports
// that the script may be sharing a value with other requests.
func (a *access) keyOf(vm *js.VM, what string, id goja.Value) key {
	if !goja.IsString(id) {
		vm.ThrowType("%s: expected the id of the cached value, a string, got %s", what, native.TypeName(id))
	}
	name := id.String()
	if name == "" {
		vm.ThrowType("cache id cannot be empty")
	}

	if len(name) > maxID { // shorten it, with a hash that keeps it unique
		vm.RunOutsideCPULimit(len(name), func() {
			name = fmt.Sprintf("%s%x", name[:maxID], sha256.Sum256([]byte(name)))
		})
	}

	namespace := native.RequireNamespace(vm, what)
	a.caller.reportSharedUse(namespace)
	return a.currentKey(key{namespace: namespace, id: name})
}

// setCache implements setCache(id, value, {ttl, shared}), which stores a copy of the value.
func (c *Cache) setCache(vm *js.VM, call goja.FunctionCall) goja.Value {
	ttl, shared := readOptions(vm, "setCache", call.Argument(2))
	a := c.accessOf(vm, shared)
	k := a.keyOf(vm, "setCache", call.Argument(0))

	// A request with a canary's token writes to the canary's own generation of the cache, unless the value is
	// "provided": stored without having been looked up, such as a ban. Only the key tells that, so it is chosen again.
	a.usesProvidedValue = isProvided(vm, k, call.Argument(2))
	if a.caller.HasToken {
		k = a.currentKey(k)
	}

	duration := parseTTL(vm, "setCache", ttl)
	data := encodeValue(vm, "setCache", call.Argument(1))

	s := a.storeFor(vm, k)
	s.flights().forget(k) // a getOrSetCache in progress must not overwrite it
	save(vm, s, k, data, duration)

	// A ttl of zero removes the value, and so its copies in other generations too.
	if duration == 0 || a.invalidatesCanaryCopy(k) {
		c.invalidateCopies(k)
	}
	return goja.Undefined()
}

// save stores data for a duration that [parseTTL] has returned. Zero removes the value, and a negative one never
// expires.
func save(vm *js.VM, s store, k key, data []byte, duration time.Duration) {
	switch {
	case duration == 0:
		s.remove(k)
	case duration < 0:
		s.set(k, data, time.Time{})
	default:
		s.set(k, data, vm.Now().Add(duration))
	}
}

// readOptions returns the properties of an options argument. ttl may be nil.
func readOptions(vm *js.VM, what string, options goja.Value) (ttl goja.Value, shared bool) {
	if native.IsNullish(options) {
		return nil, false
	}
	obj, ok := options.(*goja.Object)
	if !ok {
		vm.ThrowType("%s: expected options like { ttl: 60 }, got %s", what, native.TypeName(options))
	}

	native.RefuseUnknownOptions(vm, what, obj, "ttl", "shared")
	if v := obj.Get("shared"); !native.IsNullish(v) {
		shared = v.ToBoolean()
		if !v.StrictEquals(vm.Runtime().ToValue(shared)) {
			vm.ThrowType("%s: expected shared as true or false, got %s", what, native.TypeName(v))
		}
	}
	return obj.Get("ttl"), shared
}

// parseTTL parses a ttl. A negative result means no expiry.
func parseTTL(vm *js.VM, what string, v goja.Value) time.Duration {
	const forever = -1
	if native.IsNullish(v) {
		return forever
	}

	seconds := v.ToFloat()
	switch {
	case !goja.IsNumber(v) || math.IsNaN(seconds):
		vm.ThrowType("%s: expected ttl as a number of seconds, got %s", what, describe(v))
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
	const shared = false // getCache has no such option
	a := c.accessOf(vm, shared)
	k := a.keyOf(vm, "getCache", call.Argument(0))
	a.usesProvidedValue = true // a canary may read live values that it could not recompute
	reportLookupToScope(vm, k)
	data := a.storeFor(vm, k).get(k)
	if data == nil {
		return goja.Null()
	}
	return decodeValue(vm, data)
}

// deleteCache implements deleteCache(id), which reports whether the entry existed.
func (c *Cache) deleteCache(vm *js.VM, call goja.FunctionCall) goja.Value {
	const shared = false // deleteCache has no such option
	a := c.accessOf(vm, shared)
	k := a.keyOf(vm, "deleteCache", call.Argument(0))
	s := a.storeFor(vm, k)
	s.flights().forget(k)
	hadCopy := c.invalidateCopies(k)
	return vm.Runtime().ToValue(s.remove(k) || hadCopy)
}
