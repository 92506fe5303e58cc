package js

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/dgate-io/caddy-dgate/internal/js/compiler"
)

// keepUnused is how long compiled code stays cached while no route uses it. It is long enough that applying a
// configuration can reuse the code compiled while planning it.
const keepUnused = 2 * time.Minute

// weakCache is a cache of weak references, keyed by content hash. A value stays cached while it is referenced
// elsewhere. The cache also holds strong references to its newest values, limited in number by maxPrograms and in age
// by keepUnused.
type weakCache[T any] struct {
	index *sync.Map // holds weak.Pointer[T] values; allocated separately so that cleanups do not retain ring
	ring  [maxPrograms]atomic.Pointer[T]
	next  atomic.Uint64
}

func newWeakCache[T any]() *weakCache[T] { return &weakCache[T]{index: new(sync.Map)} }

func (c *weakCache[T]) get(key [32]byte) *T {
	if w, ok := c.index.Load(key); ok {
		return w.(weak.Pointer[T]).Value()
	}
	return nil
}

func (c *weakCache[T]) put(key [32]byte, v *T) {
	w := weak.Make(v)
	slot := c.next.Add(1) % maxPrograms
	c.index.Store(key, w)
	c.ring[slot].Store(v)
	runtime.AddCleanup(v, func(index *sync.Map) { index.CompareAndDelete(key, w) }, c.index)

	// Drop the strong reference after keepUnused, unless a newer value has taken its slot.
	weakSelf := weak.Make(c)
	time.AfterFunc(keepUnused, func() {
		if cache := weakSelf.Value(); cache != nil {
			cache.ring[slot].CompareAndSwap(w.Value(), nil)
		}
	})
}

// ScriptCache holds compiled code for several engines. That code is immutable, so they share no state: each engine runs
// the top level itself, with its own environment.
type ScriptCache struct {
	scripts *weakCache[compiler.Script]
}

// NewScriptCache returns an empty cache.
func NewScriptCache() *ScriptCache { return &ScriptCache{scripts: newWeakCache[compiler.Script]()} }

// UseScriptCache replaces the engine's own cache of compiled code. It must precede any other use of the engine. All
// engines of a cache must have the same names for their hooks, data exports, host modules and globals.
func (e *Engine) UseScriptCache(cache *ScriptCache) { e.scripts = cache.scripts }

// compileCached compiles sources, of which the first is the entry module, or returns a cached result. With stubMissing,
// imports that cannot be resolved become stubs. If the entry module imports only host modules, which the runtime
// provides, the other sources cannot affect the result and are left out of the cache key.
func (e *Engine) compileCached(sources []Source, stubMissing bool) (*compiler.Script, error) {
	// Each kind of result has its own number in the cache key.
	const (
		selfContained = iota
		linked
		stubbed
	)

	// A source with the name of a host module would change what the entry module imports.
	shadowsHostModule := slices.ContainsFunc(sources[1:], func(s Source) bool { return e.modules[s.Name] != nil })
	entryOnlyKey := contentHash(sources[:1], selfContained)
	if script := e.scripts.get(entryOnlyKey); script != nil && !shadowsHostModule {
		return script, nil
	}

	var resultKind uint64 = linked
	if stubMissing {
		resultKind = stubbed
	}
	key := contentHash(sources, resultKind)
	if script := e.scripts.get(key); script != nil {
		return script, nil
	}

	options := e.compilerOptions
	options.StubMissingImports = stubMissing
	script, err := compiler.Compile(sources, options)
	if err != nil {
		return nil, err
	}

	if script.SelfContained && !shadowsHostModule {
		key = entryOnlyKey
	}
	e.scripts.put(key, script)
	return script, nil
}
