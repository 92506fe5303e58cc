// Package overlay lets requests read the store as if a candidate, the change under test in a rehearsal or canary, had
// been applied.
package overlay

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// Overlay indexes the changes of a candidate for requests, which read secrets, consumers, keys, collections and
// documents from the store and not from the routing table.
type Overlay struct {
	began   time.Time
	changes map[resource.Key]indexedOp

	apiKeysByHash map[keyHash]resource.Key        // the API keys that the candidate creates or replaces
	documents     map[resource.Key][]resource.Key // the changed documents, by collection
	changedKinds  map[resource.Key]bool           // the changed kinds, once with and once without a namespace
	changesData   bool                            // see [View.ChangesData]

	modulesThatReadChanges sync.Map // a set of [moduleReader]
	ended                  atomic.Bool
}

// indexedOp is one operation of the candidate.
type indexedOp struct {
	state.Op
	position int // its index in the Changes of the candidate's record
}

// moduleReader identifies a module that has read a changed resource: for any request or, with inCanary, for a request
// of the canary.
type moduleReader struct {
	namespace, module string
	inCanary          bool
}

type keyHash struct{ namespace, hash string }

// New indexes the operations of a candidate that began at the given time.
func New(ops []state.Op, began time.Time) (*Overlay, error) {
	o := &Overlay{
		began:         began,
		changes:       map[resource.Key]indexedOp{},
		apiKeysByHash: map[keyHash]resource.Key{},
		documents:     map[resource.Key][]resource.Key{},
		changedKinds:  map[resource.Key]bool{},
	}
	for _, op := range ops {
		if op.OnlyPrecondition {
			continue
		}
		if err := o.add(op); err != nil {
			return nil, err
		}
	}
	return o, nil
}

// add indexes one operation. It fails if the operation stores an API key that cannot be decoded.
func (o *Overlay) add(op state.Op) error {
	key := op.Key
	o.changes[key] = indexedOp{Op: op, position: len(o.changes)}
	o.changedKinds[resource.Key{Kind: key.Kind, Namespace: key.Namespace}] = true
	o.changedKinds[resource.Key{Kind: key.Kind}] = true
	if !slices.Contains([]string{"route", "module", "namespace", "domain"}, key.Kind) {
		o.changesData = true
	}

	switch {
	case key.Kind == "document":
		collection := CollectionOf(key)
		o.documents[collection] = append(o.documents[collection], key)
	case key.Kind == "key" && !op.Delete:
		obj, err := resource.DecodeStored(resource.MustKind("key"), op.Data)
		if err != nil {
			return err
		}
		o.apiKeysByHash[keyHash{key.Namespace, obj.(*resource.APIKey).Hash}] = key
	}
	return nil
}

// CollectionOf returns the key of a document's collection.
func CollectionOf(document resource.Key) resource.Key {
	return resource.MustKind("collection").KeyOf(document.Namespace, document.Fields()["collection"])
}

// HasChangeOf reports whether the candidate changes a resource.
func (o *Overlay) HasChangeOf(key resource.Key) bool {
	_, ok := o.changes[key]
	return ok
}

// PositionsOfChanges returns the positions in the candidate's record of the changes whose resources are selected.
func (o *Overlay) PositionsOfChanges(selected func(resource.Key) bool) (positions []int) {
	for key, c := range o.changes {
		if selected(key) {
			positions = append(positions, c.position)
		}
	}
	return positions
}

// Deletes reports whether the candidate deletes a resource.
func (o *Overlay) Deletes(key resource.Key) bool { return o.changes[key].Delete }

// ChangesAny reports whether the candidate changes a resource of one of the kinds in a namespace. The empty namespace
// stands for all.
func (o *Overlay) ChangesAny(namespace string, kinds ...string) bool {
	return slices.ContainsFunc(kinds, func(kind string) bool {
		return o.changedKinds[resource.Key{Kind: kind, Namespace: namespace}]
	})
}

// End makes the canary's requests that are still open read the store again, so that its API keys do not outlive it.
func (o *Overlay) End() { o.ended.Store(true) }

// ViewMode says whether a request sees the changes of a candidate.
type ViewMode int

// The modes of a [View].
const (
	Baseline ViewMode = iota // never sees them
	InCanary                 // sees them until the canary ends
	InReplay                 // always sees them, as a request that a rehearsal replays
)

// View is how one request reads the store while there is a candidate. It records which changes the request depends on.
// A nil View reads the store.
type View struct {
	overlay   *Overlay
	mode      ViewMode
	reads     atomic.Uint64 // how often a changed resource was read
	ranReader atomic.Bool   // see [View.RanModuleThatReadChanges]

	mu   sync.Mutex
	used map[int]bool // the positions of the changes that the request depends on
}

// View returns a new view.
func (o *Overlay) View(mode ViewMode) *View { return &View{overlay: o, mode: mode} }

type viewKey struct{}

// AttachTo returns a context that has the view.
func (v *View) AttachTo(ctx context.Context) context.Context {
	return context.WithValue(ctx, viewKey{}, v)
}

// ViewOf returns the view of a request, or nil.
func ViewOf(ctx context.Context) *View {
	v, _ := ctx.Value(viewKey{}).(*View)
	return v
}

// SeesChanges reports whether the request sees the changes.
func (v *View) SeesChanges() bool {
	if v == nil {
		return false
	}
	inRunningCanary := v.mode == InCanary && !v.overlay.ended.Load()
	return v.mode == InReplay || inRunningCanary
}

// RecordUse records that the request depends on some resources, and reports whether the candidate changes one of them.
func (v *View) RecordUse(keys ...resource.Key) (changed bool) {
	if v == nil {
		return false
	}

	for _, key := range keys {
		c, ok := v.overlay.changes[key]
		if !ok {
			continue
		}

		v.reads.Add(1)
		v.mu.Lock()
		if v.used == nil {
			v.used = map[int]bool{}
		}
		v.used[c.position] = true
		changed = true
		v.mu.Unlock()
	}
	return changed
}

// GroupKey identifies the requests that see the same resources, by the start of their candidate and their mode.
func (v *View) GroupKey() (time.Time, ViewMode) { return v.overlay.began, v.mode }

// ChangesData reports whether the candidate changes something that the modules of an unchanged route may read.
func (v *View) ChangesData() bool { return v.overlay.changesData }

// EnterModule records that the request runs a module until leave is called. If the request reads a changed resource in
// that time, the module is remembered for [View.RanModuleThatReadChanges].
func (v *View) EnterModule(namespace, module string) (leave func()) {
	if v == nil {
		return func() {}
	}

	key := moduleReader{namespace: namespace, module: module, inCanary: v.mode == InCanary}
	readsBefore := v.reads.Load()
	v.noteIfReader(key)
	return func() {
		if v.reads.Load() != readsBefore {
			v.overlay.addReader(key)
		}
	}
}

// RecordStorageUse records that the request uses dgate/storage. Like the variables of a module, that cache can pass
// what one request has read to other requests.
func (v *View) RecordStorageUse(namespace string) {
	key := moduleReader{namespace: namespace, module: "dgate/storage", inCanary: v.mode == InCanary}
	v.noteIfReader(key)
	if v.reads.Load() > 0 {
		v.overlay.addReader(key)
	}
}

// noteIfReader sets v.ranReader if the module has read a changed resource before.
func (v *View) noteIfReader(key moduleReader) {
	if _, ok := v.overlay.modulesThatReadChanges.Load(key); ok {
		v.ranReader.Store(true)
	}
}

// addReader records that a module has read a changed resource. A read in the canary counts for the other requests too.
func (o *Overlay) addReader(key moduleReader) {
	o.modulesThatReadChanges.Store(key, true)
	o.modulesThatReadChanges.Store(moduleReader{namespace: key.namespace, module: key.module, inCanary: false}, true)
}

// RanModuleThatReadChanges reports whether the request has run a module that read a changed resource for an earlier
// request. The module may have kept the value in a variable. For the canary, only its own reads count: those of the
// baseline test nothing.
func (v *View) RanModuleThatReadChanges() bool { return v.ranReader.Load() }

// UsedChangePositions returns the positions, in the candidate's record, of the changes that the request depends on.
func (v *View) UsedChangePositions() []int {
	v.mu.Lock()
	defer v.mu.Unlock()
	return slices.Collect(maps.Keys(v.used))
}

// ChangedDocuments returns the documents of a collection that the candidate changes.
func (v *View) ChangedDocuments(collection resource.Key) []resource.Key {
	if v == nil {
		return nil
	}
	return v.overlay.documents[collection]
}

// APIKeyByHash returns the API key with a hash, if the candidate stores one.
func (v *View) APIKeyByHash(namespace, hash string) (key resource.Key, ok bool) {
	key, ok = v.overlay.apiKeysByHash[keyHash{namespace, hash}]
	return key, ok
}

// Get reads a resource as the request sees it. If the stored resource has changed since the candidate began, the stored
// one wins, so that a revoked key stays revoked.
func (v *View) Get(r *state.Reader, key resource.Key) (state.Record, bool, error) {
	stored, found, err := r.Get(key)
	if err != nil || !v.RecordUse(key) || !v.SeesChanges() {
		return stored, found, err
	}

	op := v.overlay.changes[key]
	switch {
	case stored.Version != op.If.Version:
		// The resource has changed: the precondition has the version that was stored when the candidate began.
		return stored, found, nil
	case op.Delete, !op.Expires.IsZero() && op.Expires.Before(time.Now()):
		return state.Record{}, false, nil
	}

	rec := state.Record{
		Key: key, Data: op.Data, CreatedAt: v.overlay.began, UpdatedAt: v.overlay.began, Version: stored.Version,
	}
	if found {
		rec.CreatedAt = stored.CreatedAt
	}
	// An increment applies to the stored document, or to the candidate's initial data if there is none.
	if op.Increment != nil {
		if found {
			rec.Data = stored.Data
		}
		rec.Data, err = op.Increment.AddTo(rec.Data)
	}
	return rec, err == nil, err
}
