package storage

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// A value is "provided" if a request stores it without having looked it up, as with a ban, and does not state the
// option shared. Unlike a cached result, such a value is not recomputed after a miss. So getCache in a canary (a change
// that serves a share of the requests) reads it from the values of the live configuration.

// LookupScope is the scope of a script that remembers which ids its request has looked up. Package hook implements it.
// In other scopes, lookups are not recorded.
type LookupScope interface {
	NoteLookup(id string)
	MayHaveLookedUp(id string) bool
}

func reportLookupToScope(vm *js.VM, k key) {
	if scope, ok := vm.Scope().(LookupScope); ok {
		scope.NoteLookup(k.id)
	}
}

// isProvided reports whether a value that setCache stores under k is provided.
func isProvided(vm *js.VM, k key, options goja.Value) bool {
	if obj, ok := options.(*goja.Object); ok && !native.IsNullish(obj.Get("shared")) {
		return false
	}
	scope, ok := vm.Scope().(LookupScope)
	return ok && !scope.MayHaveLookedUp(k.id)
}
