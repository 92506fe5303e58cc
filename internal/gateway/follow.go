package gateway

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/gateway/script"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Follower keeps the table of a gateway up to date.
type Follower struct {
	builder *builder
	db      *state.DB
	sub     *state.Subscription
}

// CompileStored compiles the stored resources. Later changes take effect while [Follower.Follow] runs.
func (g *Gateway) CompileStored(db *state.DB) (*Follower, error) {
	b := &builder{gateway: g, db: db, bundles: g.Scripts.NewBundles()}
	var index uint64
	err := db.View(func(r *state.Reader) error {
		index = r.Index()
		b.lastTransaction = r.LastTransaction()
		return b.readAll(r)
	})
	if err != nil {
		return nil, err
	}

	sub := db.Subscribe(index)
	b.publish(index)
	return &Follower{builder: b, db: db, sub: sub}, nil
}

// Follow compiles changes as they are applied, until ctx is done or the store is closed. It returns an error only if
// the store cannot be read. End ctx only once the gateway accepts no more requests; see [Gateway.WaitUntilLive].
func (f *Follower) Follow(ctx context.Context) (err error) {
	defer func() {
		if err == nil { // after an error, the gateway keeps serving by its last table
			f.builder.gateway.liveProgress.end()
		}
	}()

	var background sync.WaitGroup
	defer background.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	background.Go(func() { f.builder.gateway.precompile(ctx) })

	for {
		waitCtx, cancel := f.builder.untilCandidateEnds(ctx)
		changes, resync, err := f.sub.Next(waitCtx)
		candidateEnded := waitCtx.Err() != nil
		cancel()

		if ctx.Err() != nil || errors.Is(err, state.ErrClosed) {
			return nil
		}
		// A candidate (a change under test in a rehearsal or canary) has reached its end time. Nothing was stored, but
		// the table must stop serving it.
		if err != nil && candidateEnded {
			f.builder.candidates.changed = true
			f.builder.publish(f.builder.table.Index)
			continue
		}
		if err != nil {
			return fmt.Errorf("follow changes: %w", err)
		}

		err = f.catchUp(changes, resync)
		if errors.Is(err, state.ErrClosed) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}

// catchUp reads the resources that have changed, and publishes a new table. resync says that changes were lost, so that
// everything must be read again.
func (f *Follower) catchUp(changes []state.Change, resync bool) error {
	var index uint64
	// The view may be newer than changes, so it comes with the changes that have been applied since.
	err := f.db.ViewWithChanges(f.sub, func(r *state.Reader, laterChanges []state.Change, missed bool) error {
		index = r.Index()
		f.builder.notifyStorageCache(r)
		if resync || missed {
			return f.builder.readAll(r)
		}
		return f.builder.readChanges(r, append(changes, laterChanges...))
	})
	if err != nil {
		return err
	}

	f.builder.publish(index)
	return nil
}

// IsRoutedKind reports whether a kind is part of the table. Other changes only advance its index.
func IsRoutedKind(kind string) bool {
	k, ok := resource.KindByName(kind)
	return ok && k.AffectsRouting
}

// builder compiles one table after another. It runs on the goroutine of [Gateway.CompileStored], and then on that of
// [Follower.Follow].
type builder struct {
	gateway         *Gateway
	db              *state.DB
	namespaces      map[string]*namespaceObjects
	dirtyNamespaces map[string]bool // namespaces that differ from the table
	domains         map[resource.Key]*router.Domain
	domainsChanged  bool // since the last table
	bundles         script.Bundles
	candidates      storedCandidates
	table           *Table

	lastTransaction uint64 // the newest one that notifyStorageCache has seen
}

// readAll replaces the builder's resources with everything that is stored.
func (b *builder) readAll(r *state.Reader) error {
	b.namespaces = map[string]*namespaceObjects{}
	b.dirtyNamespaces = map[string]bool{}
	b.domains = map[resource.Key]*router.Domain{}
	b.domainsChanged = true
	if b.table != nil {
		for name := range b.table.Namespaces {
			b.dirtyNamespaces[name] = true
		}
	}

	if err := b.readAllInstances(r); err != nil {
		return err
	}
	for _, kind := range resource.AllKinds {
		if !kind.AffectsRouting {
			continue
		}
		for rec, err := range r.List(kind.Name, "") {
			if err != nil {
				return err
			}
			if err := b.put(rec); err != nil {
				return err
			}
		}
	}
	return b.readCandidates(r)
}

// readChanges updates the builder's resources with those that have changed.
func (b *builder) readChanges(r *state.Reader, changes []state.Change) error {
	candidatesAffected := false // whether the candidates must be read again
	for _, change := range changes {
		for _, key := range change.Keys {
			if key.Kind == state.Candidate || b.candidates.changedKeys[key] {
				candidatesAffected = true
			}
			if err := b.readKey(r, key); err != nil {
				return err
			}
		}
	}

	if candidatesAffected {
		return b.readCandidates(r)
	}
	return nil
}

// readKey updates the builder with what is now stored under key. It ignores kinds that are not part of the table.
func (b *builder) readKey(r *state.Reader, key resource.Key) error {
	if key.Kind == state.Instances { // the addresses that have registered for a service
		if err := b.readInstances(r, key); err != nil {
			return err
		}
	}
	if !IsRoutedKind(key.Kind) {
		return nil
	}

	rec, ok, err := r.Get(key)
	if err != nil {
		return err
	}
	if !ok {
		b.remove(key)
		return nil
	}
	return b.put(rec)
}

// put adds or replaces a resource of a routed kind.
func (b *builder) put(rec state.Record) error {
	obj, err := rec.Object()
	if err != nil {
		return fmt.Errorf("%s: %w", rec.Key, err)
	}

	switch o := obj.(type) {
	case *resource.Namespace:
		b.editObjects(o.Name).namespace = o
	case *resource.Service:
		b.editObjects(o.Namespace).services[o.Name] = o
	case *resource.Module:
		b.editObjects(o.Namespace).modules[o.Name] = o
	case *resource.Route:
		b.editObjects(o.Namespace).routes[o.Name] = o
	case *resource.Domain:
		b.domainsChanged = true
		b.domains[o.Key()] = router.ParseDomain(o)
	}
	return nil
}

// remove forgets a deleted resource.
func (b *builder) remove(key resource.Key) {
	switch key.Kind {
	case "namespace":
		delete(b.namespaces, key.Name)
		b.dirtyNamespaces[key.Name] = true
	case "service":
		delete(b.editObjects(key.Namespace).services, key.Name)
	case "module":
		delete(b.editObjects(key.Namespace).modules, key.Name)
	case "route":
		delete(b.editObjects(key.Namespace).routes, key.Name)
	case "domain":
		delete(b.domains, key)
		b.domainsChanged = true
	}
}

// editObjects returns the resources of a namespace for the caller to change, and marks the namespace as dirty.
func (b *builder) editObjects(name string) *namespaceObjects {
	b.dirtyNamespaces[name] = true
	objs := b.namespaces[name]
	if objs == nil {
		objs = &namespaceObjects{
			services: map[string]*resource.Service{},
			modules:  map[string]*resource.Module{},
			routes:   map[string]*resource.Route{},
		}
		b.namespaces[name] = objs
	}
	return objs
}

// publish compiles the dirty namespaces and swaps the table. index is the log index that the new table reflects. A
// namespace that fails to compile keeps its previous version, and does not block the others. A change of domains
// compiles no namespace.
func (b *builder) publish(index uint64) {
	b.gateway.building.Lock()
	defer b.gateway.building.Unlock()
	if len(b.dirtyNamespaces) > 0 || b.domainsChanged {
		defer func(began time.Time) { b.gateway.buildDurations.Observe(time.Since(began)) }(time.Now())
	}

	prev := b.table
	if prev == nil {
		prev = new(Table)
	}
	next := &Table{
		Index:      index,
		Namespaces: prev.Namespaces,
		Domains:    prev.Domains,
		candidates: prev.candidates,
		outdated:   prev.outdated,
	}

	routingChanged := len(b.dirtyNamespaces) > 0 || b.domainsChanged || b.candidates.changed
	compileErr := b.compileChangedDomains(next)
	if err := b.compileDirtyNamespaces(next); err != nil {
		compileErr = err
	}
	if routingChanged {
		next.candidates = b.compileCandidates(next)
		b.candidates.changed = false
	}

	b.table = next
	if routingChanged {
		b.gateway.swap(next)
		b.bundles.CloseAllExcept(bundlesInUse(next))
		b.gateway.wakePrecompile()
	} else {
		b.gateway.table.Store(next) // only the index has advanced
	}

	b.gateway.pools.ApplyStagedInstances()
	b.gateway.liveProgress.advanceTo(index, compileErr)
}

// compileChangedDomains replaces next.Domains if the domains have changed. After an error, they still count as changed,
// so that the next publish tries again.
func (b *builder) compileChangedDomains(next *Table) (err error) {
	if !b.domainsChanged {
		return nil
	}

	next.Domains, err = router.NewDomains(b.domains)
	if observer := b.gateway.domainObserver; observer != nil {
		observer.Update(next.Domains.All())
	}
	b.domainsChanged = err != nil
	return err
}

// compileDirtyNamespaces replaces or removes the dirty namespaces in next. One that fails to compile stays dirty, so
// that the next publish tries again. It returns the last error.
func (b *builder) compileDirtyNamespaces(next *Table) (lastErr error) {
	if len(b.dirtyNamespaces) == 0 {
		return nil
	}

	shared := next.Namespaces // requests still read this map through the previous table
	next.Namespaces = make(map[string]*Namespace, len(shared))
	maps.Copy(next.Namespaces, shared)

	for name := range b.dirtyNamespaces {
		objs := b.namespaces[name]
		if objs == nil || objs.namespace == nil {
			delete(next.Namespaces, name)
			delete(b.dirtyNamespaces, name)
			continue
		}

		n, err := b.compileWithVariants(objs, next.Namespaces[name])
		if err != nil {
			lastErr = err
			continue
		}
		b.warnOfClashes(next.Namespaces[name], n)
		next.Namespaces[name] = n
		delete(b.dirtyNamespaces, name)
	}
	return lastErr
}

// warnOfClashes logs the clashes between the routes of n that its previous version, before, did not have. before may
// be nil.
func (b *builder) warnOfClashes(before, n *Namespace) {
	for _, clash := range n.Router.Clashes {
		if before == nil || !slices.Contains(before.Router.Clashes, clash) {
			b.gateway.options.Load().Logger.Warn("several routes match the same requests: change all but one",
				zap.String("namespace", n.Resource.Name), zap.String("clash", clash))
		}
	}
}
