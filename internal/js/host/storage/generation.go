package storage

import (
	"cmp"
	"context"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// generation separates the values, and the running computations, of different versions of a namespace. A canary and
// an undo each start an empty one; an ordinary deployment does not. Nothing reads a generation once its last request
// has ended, so its values are evicted in time.
type generation struct {
	since  uint64 // see Cache.undone
	canary string // its ID, or ""
}

// Caller says which version of a namespace a script belongs to.
type Caller struct {
	// Table is the index of the routing table that it began with, or 0 for the current one.
	Table uint64
	// Canary is the ID of the canary that serves it, or "".
	Canary string
	// Scheduled is set for a scheduled job.
	Scheduled bool
	// Shares is set in both groups of a canary. It is called whenever the script may pass a value to other requests,
	// or get one from them.
	Shares func(namespace string)
}

type callerKey struct{}

// With returns a context for the caller's scripts. Ordinary requests need none: their scope has the table.
func (c Caller) With(ctx context.Context) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

func callerOf(vm *js.VM) Caller {
	caller, _ := vm.ContextValue(callerKey{}).(Caller)
	if scope, ok := vm.Scope().(interface{ Table() uint64 }); ok {
		caller.Table = cmp.Or(caller.Table, scope.Table())
	}
	return caller
}

func (c Caller) share(namespace string) {
	if c.Shares != nil {
		c.Shares(namespace)
	}
}

// generationOf returns the generation that a caller reads and writes. One that began before an undo still runs the
// undone version, and so stays out of the new generation.
func (c *Cache) generationOf(caller Caller, namespace string) generation {
	c = cmp.Or(c.live, c)
	c.mu.Lock()
	defer c.mu.Unlock()
	since := c.undone[namespace]
	return generation{min(since, cmp.Or(caller.Table, since)), caller.Canary}
}

// invalidateCopies removes the id of k from the other generations that are in use, and reports whether one had it.
func (c *Cache) invalidateCopies(k key) (existed bool) {
	if c.live != nil { // a replay has no effect
		return false
	}
	c.mu.Lock()
	since, running := c.undone[k.namespace], cmp.Or(c.canaries[k.namespace], c.canaries[""])
	c.mu.Unlock()
	for _, canary := range [...]string{"", running} {
		if other := (key{k.namespace, k.id, generation{since, canary}}); other != k {
			c.computing.forget(other)
			existed = c.remove(other) || existed
		}
	}
	return existed
}

// Undo gives a namespace an empty cache, from the routing table with the given index on.
func (c *Cache) Undo(namespace string, table uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.undone[namespace] = table
}

// SetCanaries provides the IDs of the running canaries, by namespace or "" for all.
func (c *Cache) SetCanaries(running map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.canaries = running
}

// Promote gives the values of a canary to all requests. Other values stay, as after an ordinary deployment.
func (c *Cache) Promote(canary string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.entries.Keys() {
		if k.canary == canary {
			e, _ := c.entries.Peek(k)
			c.entries.Remove(k)
			k.canary = ""
			c.add(k, e)
		}
	}
}
