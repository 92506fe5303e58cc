package storage

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// generation identifies a separate set of values and running computations, for a version of a module that is not the
// live one. That version is either in a canary, which serves a share of the requests, or has been undone by a revert or
// rollback. The zero value is the live generation. Nothing reads any other once its last request has ended, so its
// values are evicted in time.
type generation struct {
	undoneTable uint64 // the index of the routing table of a request that still runs an undone version, or 0
	canary      string // the ID of the canary, or ""
}

// Change reports whether a canary or an undo changes a resource.
type Change func(resource.Key) bool

// module is a version of the module whose hook runs.
type module struct {
	name    string
	imports map[string]bool
}

func moduleKey(namespace, name string) resource.Key {
	return resource.Key{Kind: "module", Namespace: namespace, Name: name}
}

// maxMissingSecrets bounds the number of missing secrets that are recorded for a module, which may take names from
// requests.
const maxMissingSecrets = 256

// NoteSecretRead records that the running module has read a secret. Later versions of the module inherit that record,
// as they inherit its cached values. c may be nil.
func (c *Cache) NoteSecretRead(vm *js.VM, namespace, name string, exists bool) {
	if c == nil || c.replayOf != nil { // the replay of a request has no effect
		return
	}

	reader := moduleKey(namespace, vm.Program().Entry())
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.secrets[reader] == nil {
		c.secrets[reader] = map[string]bool{}
	}

	read := c.secrets[reader]
	fits := exists || (len(read) < maxMissingSecrets && len(name) <= resource.MaxNameLength)
	if fits && !read[name] {
		read[strings.Clone(name)] = true
	}
}

// affectsModule reports whether a change includes the module m, one of its imports, or a secret that it has read. Only
// such a module is affected by a canary or an undo. changes may be nil. c.mu must be held.
func (c *Cache) affectsModule(changes Change, namespace string, m module) bool {
	if changes == nil {
		return false
	}

	for name := range m.imports {
		if changes(moduleKey(namespace, name)) {
			return true
		}
	}
	for name := range c.secrets[moduleKey(namespace, m.name)] {
		if changes(resource.Key{Kind: "secret", Namespace: namespace, Name: name}) {
			return true
		}
	}
	return changes(moduleKey(namespace, m.name))
}

// isOwnedByChange reports whether a change owns a value: the value was not written with the option shared, and the
// change affects all modules that wrote it. c.mu must be held.
func (c *Cache) isOwnedByChange(changes Change, k key, e entry) bool {
	isUnaffected := func(m module) bool { return !c.affectsModule(changes, k.namespace, m) }
	return !e.shared && !slices.ContainsFunc(e.writers, isUnaffected)
}

// invalidateCopies removes the id of k from the other generations that are in use, and reports whether one had it.
func (c *Cache) invalidateCopies(k key) (existed bool) {
	if c.replayOf != nil { // a replay has no effect
		return false
	}

	c.mu.Lock()
	runningCanary := cmp.Or(c.canaries[k.namespace], c.canaries[""])
	c.mu.Unlock()

	// "" stands for the live generation.
	for _, canary := range [...]string{"", runningCanary} {
		if other := k.inGeneration(generation{canary: canary}); other != k {
			c.computing.forget(other)
			existed = c.remove(other) || existed
		}
	}
	return existed
}

// DropUndoneValues drops the values of the modules that an undo of the given resources affects. table is the index of
// the first routing table after the undo.
func (c *Cache) DropUndoneValues(changed map[resource.Key]bool, table uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for key := range changed {
		if CanAffectValues(key) {
			c.undoIndexes[key] = table
			c.lastUndoIndex = table
		}
	}

	for k := range c.ownedBy(changed) {
		c.entries.Remove(k)
	}
}

// CanAffectValues reports whether changing a resource can affect the cached values of a module.
func CanAffectValues(key resource.Key) bool { return key.Kind == "module" || key.Kind == "secret" }

// PlanUndo counts the values that [Cache.DropUndoneValues] would drop, by the NAMESPACE/NAME of the module that wrote
// them last.
func (c *Cache) PlanUndo(changed map[resource.Key]bool) map[string]int {
	c.mu.Lock()
	defer c.mu.Unlock()
	counts := map[string]int{}
	for k, e := range c.ownedBy(changed) {
		if k == k.live() && e.unexpired() {
			counts[k.namespace+"/"+e.writers[0].name]++
		}
	}
	return counts
}

// ownedBy yields the entries that a change of the given resources owns. c.mu must be held.
func (c *Cache) ownedBy(changed map[resource.Key]bool) iter.Seq2[key, entry] {
	changes := func(key resource.Key) bool { return changed[key] }
	return func(yield func(key, entry) bool) {
		for _, k := range c.entries.Keys() {
			if e, _ := c.entries.Peek(k); c.isOwnedByChange(changes, k, e) && !yield(k, e) {
				return
			}
		}
	}
}

// SetCanaries provides the IDs of the running canaries, by namespace or "" for all.
func (c *Cache) SetCanaries(running map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.canaries = running
}

// Promote gives the values of a canary, whose change covers the resources in changed, to all requests. An existing live
// value is replaced only if the change owns it. Others stay, as after an ordinary deployment.
func (c *Cache) Promote(canary string, changed map[resource.Key]bool) {
	changes := func(key resource.Key) bool { return changed[key] }
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, k := range c.entries.Keys() {
		if k.generation != (generation{canary: canary}) {
			continue
		}

		e, _ := c.entries.Peek(k)
		c.entries.Remove(k)
		if old, ok := c.lookup(k.live()); !ok || c.isOwnedByChange(changes, k, old) {
			c.add(k.live(), e)
		}
	}
}
