package storage

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// A value is provided if a schedule has stored it, or a request that had not looked it up, as with a ban or a session.
// A hit on such a value does not skip the code that stores it, and a miss does not bring it back. So a canary reads the
// provided values of the live generation, and computes all others itself.

// lookups is the scope of a script that remembers which ids its request has looked up.
type lookups interface {
	NoteLookup(id string)
	MayHaveLookedUp(id string) bool
}

func noteLookup(vm *js.VM, k key) {
	if scope, ok := vm.Scope().(lookups); ok {
		scope.NoteLookup(k.id)
	}
}

// provides reports whether a value that the running script stores under k is provided.
func provides(vm *js.VM, k key) bool {
	scope, ok := vm.Scope().(lookups)
	return callerOf(vm).Scheduled || ok && !scope.MayHaveLookedUp(k.id)
}

// providing is the store for writing a provided value.
type providing struct{ *Cache }

func (p providing) set(k key, value []byte, expires time.Time) {
	p.put(k, entry{value: value, expires: expires, provided: true})
}

// inherited returns the provided value that stands in for the key of a canary, or nil.
func (c *Cache) inherited(k key) []byte {
	k.canary = ""
	c.mu.Lock()
	defer c.mu.Unlock()
	if e, ok := c.entries.Get(k); ok && e.provided && e.valid() {
		return e.value
	}
	return nil
}
