package storage

import (
	"cmp"
	"context"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Caller says which version of a namespace a script belongs to.
type Caller struct {
	// Table is the index of the routing table with which the script's request began, or 0 for the current table.
	Table uint64
	// Canary is the ID of the canary that the request's client belongs to, or "".
	Canary string
	// HasToken is set if the request has asked for Canary with its token, as a test does.
	HasToken bool
	// Scheduled is set for a scheduled job.
	Scheduled bool
	// IsChanged reports which resources a canary changes. It is set on the routes that the canary can affect, both for
	// clients that get the canary and for those that do not.
	IsChanged Change
	// OnSharedUse is set along with IsChanged. It is called whenever the script may pass a value to other requests, or
	// get one from them.
	OnSharedUse func(namespace string)

	// readCanary exists along with Canary. It is set once an unchanged module has read one of the canary's values.
	readCanary *atomic.Bool
}

type callerKey struct{}

// AddToContext returns a context for the caller's scripts. Ordinary requests need none: their scope has the table.
func (c Caller) AddToContext(ctx context.Context) context.Context {
	if c.Canary != "" {
		c.readCanary = new(atomic.Bool)
	}
	return context.WithValue(ctx, callerKey{}, c)
}

func (c Caller) reportSharedUse(namespace string) {
	if c.OnSharedUse != nil {
		c.OnSharedUse(namespace)
	}
}

// access is the [store] for one call by a live request or job.
//
// The cache keeps values in generations: the live one, one per canary (a change that is served to a share of the
// clients), and one for requests that began before their module was reverted, which is called an undo. An access
// chooses the generation again when it reads or writes, because an undo or the reading of a secret can come between the
// start of a computation and its result.
type access struct {
	*Cache
	scope  any // the scope of the running script
	caller Caller
	module module
	shared bool // the script has passed the option shared

	// usesProvidedValue is set if the call writes, or may read, a value that was stored without a lookup before it,
	// such as a ban. See provided.go.
	usesProvidedValue bool
}

// TableScope is the scope of a hook, which knows the routing table of its request. Package hook implements it. In other
// scopes, only the [Caller] names a table.
type TableScope interface {
	Table() uint64
}

// accessOf returns the access of the running call.
func (c *Cache) accessOf(vm *js.VM, shared bool) *access {
	caller, _ := vm.ContextValue(callerKey{}).(Caller)
	if scope, ok := vm.Scope().(TableScope); ok {
		caller.Table = cmp.Or(caller.Table, scope.Table())
	}
	return &access{
		Cache:  c,
		scope:  vm.Scope(),
		caller: caller,
		module: module{name: vm.Program().Entry(), imports: vm.Program().Imported},
		shared: shared,
	}
}

// keyInOwnGeneration returns k in the caller's generation. Unless that is the live one, it also returns the change that
// separates the two. a.mu must be held.
func (a *access) keyInOwnGeneration(k key) (key, Change) {
	if a.shared {
		return k.live(), nil
	}

	// A request that began before an undo of its module keeps to a generation of its own.
	if table := a.caller.Table; table != 0 && table < a.lastUndoIndex {
		undoneSinceStart := func(key resource.Key) bool { return a.undoIndexes[key] > table }
		if a.affectsModule(undoneSinceStart, k.namespace, a.module) {
			return k.inGeneration(generation{undoneTable: table, canary: a.caller.Canary}), undoneSinceStart
		}
	}

	if a.caller.Canary != "" && a.affectsModule(a.caller.IsChanged, k.namespace, a.module) {
		return k.inGeneration(generation{canary: a.caller.Canary}), a.caller.IsChanged
	}
	return k.live(), nil
}

// currentKey returns k in the generation that the caller uses now. Computations are shared by that key, so no client of
// the live version waits for what a test computes.
func (a *access) currentKey(k key) key {
	a.mu.Lock()
	defer a.mu.Unlock()
	k, _ = a.keyInOwnGeneration(k)
	if k == k.live() && a.isTestWrite() {
		return k.inGeneration(generation{canary: a.caller.Canary})
	}
	return k
}

// isTestWrite reports whether what the call writes stays with the canary because the request has its token. Even an
// unchanged module may have computed the value from the change, for example by calling a service that has moved.
func (a *access) isTestWrite() bool { return a.caller.HasToken && !a.shared && !a.usesProvidedValue }

// getTestWrite returns what a request with the token has written in place of the live value of k, if the caller has the
// token too. a.mu must be held.
func (a *access) getTestWrite(k key) []byte {
	if !a.caller.HasToken || a.shared || k != k.live() {
		return nil
	}

	e, found := a.lookup(k.inGeneration(generation{canary: a.caller.Canary}))
	if !found || !e.testWrite {
		return nil
	}
	return e.value
}

// invalidatesCanaryCopy reports whether the caller's writes also invalidate a canary's copy of k. They do if no other
// version of the caller's module maintains that copy.
func (a *access) invalidatesCanaryCopy(k key) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.derivesFromCanary(k) {
		return false
	}
	return a.shared || (k == k.live() && !a.affectsModule(a.caller.IsChanged, k.namespace, a.module))
}

// get returns the value of k in the caller's generation, or nil. A caller outside the live generation falls back to the
// live value, unless that was written only by modules that the canary or undo affects.
func (a *access) get(k key) []byte {
	a.mu.Lock()
	defer a.mu.Unlock()

	k, changes := a.keyInOwnGeneration(k)
	if value := a.getTestWrite(k); value != nil {
		return value
	}
	if e, ok := a.lookup(k); ok {
		return e.value
	}

	if changes == nil { // k is in the live generation
		return a.getFromCanary(k)
	}

	// The caller's generation has no value. Two kinds of values are taken from the live generation whoever wrote them:
	// those of scheduled jobs, because a canary runs none, and those that were stored without a lookup, such as a ban,
	// because a miss would not make the script store them again.
	e, ok := a.lookup(k.live())
	inherited := e.scheduled || (e.provided && a.usesProvidedValue)
	if ok && (inherited || !a.isOwnedByChange(changes, k, e)) {
		return e.value
	}
	return nil
}

// CanaryScope is the scope of a hook that remembers whether its request has read a value of a canary. Package hook
// implements it. Other scopes are not notified.
type CanaryScope interface {
	NoteCanaryValue()
}

// getFromCanary returns what the client's canary has stored under a key that has no live value. An unchanged guard
// would otherwise miss the sessions and revocations of a changed login. a.mu must be held.
func (a *access) getFromCanary(k key) []byte {
	if a.caller.Canary == "" || a.shared {
		return nil
	}

	e, found := a.lookup(k.inGeneration(generation{canary: a.caller.Canary}))
	if !found {
		return nil
	}

	a.caller.readCanary.Store(true)
	if scope, ok := a.scope.(CanaryScope); ok {
		scope.NoteCanaryValue()
	}
	return e.value
}

// derivesFromCanary reports whether a write is that of a test, or fills a missing key with a value that may have been
// computed from a value of the canary. If such a value were stored as live, it would reach all clients and outlast an
// abort. a.mu must be held.
func (a *access) derivesFromCanary(k key) bool {
	if a.isTestWrite() {
		return true
	}
	if a.caller.readCanary == nil || !a.caller.readCanary.Load() {
		return false
	}
	_, exists := a.lookup(k.live())
	return !exists && !a.shared && !a.usesProvidedValue
}

// set stores a value in the caller's generation. The entry also lists the other modules that have written the key.
func (a *access) set(k key, value []byte, expires time.Time) {
	e := entry{
		value:     value,
		expires:   expires,
		writers:   []module{a.module},
		shared:    a.shared,
		scheduled: a.caller.Scheduled,
		provided:  a.usesProvidedValue,
	}

	a.mu.Lock()
	defer a.mu.Unlock()
	k, _ = a.keyInOwnGeneration(k)
	if k == k.live() && a.derivesFromCanary(k) {
		k = k.inGeneration(generation{canary: a.caller.Canary})
		e.testWrite = a.caller.HasToken
	}

	old, _ := a.lookup(k)
	for _, m := range old.writers {
		if m.name != a.module.name {
			e.writers = append(e.writers, m)
		}
	}
	a.add(k, e)
}
