// Package state implements the module "dgate/state": documents and collections. An ordinary read uses no goroutine and
// returns a settled promise. A write settles once the change is replicated and readable on this node.
//
// The package checks arguments, and converts between documents and objects. Storage, ownership and validation are up to
// the [Store].
package state

import (
	"context"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// Limits on the number of documents that one call returns.
const (
	defaultLimit = 100
	maxLimit     = 1000
)

// Module returns the module "dgate/state".
func Module(store Store) js.Module {
	m := module{store}
	function := func(name string, arity int, fn func(*arguments) goja.Value) js.Export {
		return native.Function(name, arity, func(vm *js.VM, call goja.FunctionCall) goja.Value {
			a := &arguments{vm: vm, what: name, namespace: native.RequireNamespace(vm, name), call: call}
			return native.ResultAsPromise(vm, func() goja.Value { return fn(a) })
		})
	}

	return js.Module{Name: "dgate/state", Exports: []js.Export{
		function("getDocument", 2, m.getDocument),
		function("getLatestDocument", 2, m.getLatestDocument),
		function("getDocuments", 1, m.getDocuments),
		function("listDocuments", 1, m.listDocuments),
		function("addDocument", 1, m.addDocument),
		function("deleteDocument", 1, m.deleteDocument),
		function("changeDocuments", 1, m.changeDocuments),
		function("getCollection", 1, m.getCollection),
		function("addCollection", 1, m.addCollection),
		function("deleteCollection", 1, m.deleteCollection),
	}}
}

type module struct{ store Store }

// getDocument implements getDocument(id, collection, {namespace}), which resolves to the document or null.
func (m module) getDocument(a *arguments) goja.Value {
	key := a.keyToRead()

	var doc *resource.Document
	a.readFromStore(func(ctx context.Context) (err error) {
		doc, _, err = m.store.Document(ctx, a.namespace, key)
		return err
	})
	return documentOrNull(a.vm, doc)
}

// getLatestDocument implements getLatestDocument(id, collection, {namespace}), which is like getDocument, but first
// catches up with the cluster.
func (m module) getLatestDocument(a *arguments) goja.Value {
	key := a.keyToRead()

	return startAsync(a, func(ctx context.Context) (*resource.Document, error) {
		if err := m.store.CatchUp(ctx); err != nil {
			return nil, err
		}
		doc, _, err := m.store.Document(ctx, a.namespace, key)
		return doc, err
	}, documentOrNull)
}

// keyToRead returns the key that the arguments (id, collection, {namespace}) name.
func (a *arguments) keyToRead() Key {
	key := Key{ID: a.stringArg(0, "id of a document"), Collection: a.stringArg(1, "name of a collection")}
	key.Namespace = a.options(2, "namespace").textOr("namespace", a.namespace)
	return key
}

// getDocuments implements getDocuments({collection, limit, offset, namespace}), which resolves to an array.
func (m module) getDocuments(a *arguments) goja.Value {
	query := a.object(0, "{ collection, limit, offset }")
	if query.get("prefix") != nil || query.get("after") != nil {
		a.vm.ThrowType("getDocuments: cannot select by prefix or after: call listDocuments")
	}
	query.only("collection", "namespace", "limit", "offset")
	a.refuseOptions()

	page := query.firstPage()
	page.Offset = query.integerOr("offset", 0, maxInteger)
	return m.readPage(a, page)
}

// listDocuments implements listDocuments({collection, prefix, after, limit, namespace}), which resolves to an array.
func (m module) listDocuments(a *arguments) goja.Value {
	query := a.object(0, "{ collection, prefix, after, limit }").
		only("collection", "namespace", "prefix", "after", "limit")
	a.refuseOptions()

	page := query.firstPage()
	page.Prefix = query.textOr("prefix", "")
	page.After = query.textOr("after", "")
	return m.readPage(a, page)
}

// firstPage returns the page that the properties collection, namespace and limit select.
func (p properties) firstPage() Page {
	return Page{
		Collection: p.requiredText("collection"),
		Namespace:  p.textOr("namespace", p.namespace),
		Limit:      p.integerOr("limit", defaultLimit, maxLimit), // the default, and the maximum
		MaxBytes:   p.vm.Limits().Body,
	}
}

// readPage returns the documents of a page as an array.
func (m module) readPage(a *arguments, page Page) goja.Value {
	page.Reserve = a.vm.Bodies().Reserve

	var docs []*resource.Document
	a.readFromStore(func(ctx context.Context) (err error) {
		docs, err = m.store.Documents(ctx, a.namespace, page)
		return err
	})

	list := make([]any, len(docs))
	for i, doc := range docs {
		list[i] = documentObject(a.vm, doc)
	}
	return a.vm.Runtime().NewArray(list...)
}

// deleteDocument implements deleteDocument({id, collection}, {ifVersion}), which resolves to its first argument.
func (m module) deleteDocument(a *arguments) goja.Value {
	o := a.object(0, "{ id, collection }").refuseMisspellings()
	key := o.key(a.namespace)
	cond := o.writeCondition()
	return startWrite(a, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, m.store.DeleteDocument(ctx, key, cond)
	}, func(*js.VM, struct{}) goja.Value { return o.obj })
}

// getCollection implements getCollection(name, {namespace}), which resolves to the collection.
func (m module) getCollection(a *arguments) goja.Value {
	name := a.stringArg(0, "name of a collection")
	namespace := a.options(1, "namespace").textOr("namespace", a.namespace)
	var c *resource.Collection
	a.readFromStore(func(ctx context.Context) (err error) {
		c, err = m.store.Collection(ctx, a.namespace, namespace, name)
		return err
	})
	return collectionObject(a.vm, c)
}

// addCollection implements addCollection({name, schema, type, visibility, tags}), which resolves to the stored
// collection.
func (m module) addCollection(a *arguments) goja.Value {
	o := a.collectionArg("{ name, schema, visibility }")
	c := &resource.Collection{
		Namespace:  a.namespace,
		Name:       o.requiredText("name"),
		Schema:     o.json("schema"),
		Type:       o.textOr("type", ""),
		Visibility: o.textOr("visibility", ""),
		Tags:       o.texts("tags"),
	}
	return startAsync(a, func(ctx context.Context) (*resource.Collection, error) {
		return m.store.PutCollection(ctx, c)
	}, collectionObject)
}

// deleteCollection implements deleteCollection({name}), which resolves to its argument.
func (m module) deleteCollection(a *arguments) goja.Value {
	o := a.collectionArg("{ name }")
	name := o.requiredText("name")
	return startAsync(a, func(ctx context.Context) (struct{}, error) {
		return struct{}{}, m.store.DeleteCollection(ctx, a.namespace, name)
	}, func(*js.VM, struct{}) goja.Value { return o.obj })
}

// collectionArg returns the only argument, a collection in the module's namespace.
func (a *arguments) collectionArg(expected string) properties {
	o := a.object(0, expected)
	known := []string{"name", "namespace", "schema", "type", "visibility", "tags"}
	if o.get("createdAt") != nil { // a collection that the script has read
		known = append(known, "createdAt", "updatedAt", "version")
	}

	o.only(known...).checkNamespace(a.namespace)
	a.refuseOptions()
	return o
}

// readFromStore reads from the store on this goroutine, without charging the time to the CPU limit.
func (a *arguments) readFromStore(fn func(context.Context) error) {
	ctx := a.vm.Context()
	var err error
	a.vm.RunBlocking(func() { err = fn(ctx) })
	if err != nil {
		a.vm.Throw(native.WithErrorCode(err))
	}
}

// startAsync runs work on a new goroutine, and returns a promise of the result.
func startAsync[T any](
	a *arguments,
	work func(context.Context) (T, error),
	convert func(*js.VM, T) goja.Value,
) goja.Value {
	return js.Async(a.vm, func(ctx context.Context) (T, error) {
		v, err := work(ctx)
		if err != nil {
			err = native.WithErrorCode(err)
		}
		return v, err
	}, convert)
}

// startWrite is [startAsync] for a write of documents.
func startWrite[T any](
	a *arguments,
	work func(context.Context) (T, error),
	convert func(*js.VM, T) goja.Value,
) goja.Value {
	return startAsync(a, work, func(vm *js.VM, result T) goja.Value { return js.MarkReceipt(vm, convert(vm, result)) })
}
