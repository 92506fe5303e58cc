package state

import (
	"context"
	"encoding/json"
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsjson"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// maxChanges is the maximum number of documents that one call may change.
const maxChanges = 1000

// addDocument implements addDocument({id, collection, data, expiresAt, increment}, {ifVersion}), which resolves to the
// stored document.
func (m module) addDocument(a *arguments) goja.Value {
	fields := a.object(0, "{ id, collection, data }").refuseMisspellings()
	if fields.isDeletion() {
		a.vm.ThrowType("addDocument: cannot delete a document: call deleteDocument or changeDocuments")
	}

	c := fields.parseWrite()
	c.If = fields.writeCondition()

	return startWrite(a, func(ctx context.Context) (*resource.Document, error) {
		docs, err := m.store.ChangeDocuments(ctx, []Change{c})
		if err != nil {
			return nil, err
		}
		return docs[0], nil
	}, documentObject)
}

// changeDocuments implements changeDocuments([{id, collection, data, expiresAt, increment, delete, ifVersion}]), which
// resolves to the stored documents, with null for deleted ones.
func (m module) changeDocuments(a *arguments) goja.Value {
	list, ok := a.call.Argument(0).(*goja.Object)
	if !ok || jsjson.ClassName(list) != "Array" {
		a.vm.ThrowType("changeDocuments: expected an array of changes, got %s", native.TypeName(a.call.Argument(0)))
	}
	a.refuseOptions()

	var changes []Change
	a.vm.Runtime().ForOf(list, func(item goja.Value) bool {
		if len(changes) == maxChanges {
			a.vm.Throw(&js.RangeError{Message: "changeDocuments: at most 1000 documents can be changed at once"})
		}
		changes = append(changes, a.parseChange(item))
		return true
	})

	if len(changes) == 0 {
		return a.vm.Runtime().NewArray()
	}

	write := func(ctx context.Context) ([]*resource.Document, error) { return m.store.ChangeDocuments(ctx, changes) }
	return startWrite(a, write, func(vm *js.VM, docs []*resource.Document) goja.Value {
		return changedDocumentsArray(vm, changes, docs)
	})
}

// changedDocumentsArray converts the results of changes to an array that has null for each deleted document.
func changedDocumentsArray(vm *js.VM, changes []Change, docs []*resource.Document) goja.Value {
	values := make([]any, len(docs))
	for i, doc := range docs {
		if changes[i].Delete {
			values[i] = goja.Null()
		} else {
			values[i] = documentObject(vm, doc)
		}
	}
	return vm.Runtime().NewArray(values...)
}

// parseChange parses one element of the argument of changeDocuments.
func (a *arguments) parseChange(item goja.Value) (c Change) {
	obj, ok := item.(*goja.Object)
	if !ok {
		a.vm.ThrowType(
			"changeDocuments: expected an object like { id, collection, data }, got %s", native.TypeName(item),
		)
	}

	p := properties{a, obj}.refuseMisspellings()
	if p.isDeletion() {
		c.Key = p.key(a.namespace)
		c.Delete = true
	} else {
		c = p.parseWrite()
	}
	c.If = p.versionCondition()
	return c
}

// isDeletion reports whether a change has delete: true.
func (p properties) isDeletion() bool { return native.Truthy(p.get("delete")) }

// parseWrite parses a change that writes a document instead of deleting it.
func (p properties) parseWrite() Change {
	p.refuseOtherExpiry()

	c := Change{Key: p.key(p.namespace), Data: p.json("data"), ExpiresAt: p.time("expiresAt"), Increment: p.increment()}
	if c.Data != nil {
		return c
	}

	if c.Increment == nil {
		p.vm.ThrowType("%s: data is required: any value that JSON can hold", p.what)
	}
	c.Data = []byte(`{}`) // an increment needs no data
	return c
}

// time returns a property that is a Date or a time as text, or the zero time if it is missing.
func (p properties) time(name string) time.Time {
	var t resource.Time
	if p.get(name) != nil && (json.Unmarshal(p.json(name), &t) != nil || t.IsZero()) {
		p.vm.ThrowType("%s: expected %s to be a Date, or a string such as 2030-12-31T18:00:00Z", p.what, name)
	}
	return t.Time
}

// increment returns the increment property, which maps field names to integers, or nil if it is missing.
func (p properties) increment() map[string]int64 {
	if p.get("increment") == nil {
		return nil
	}

	increments, ok := parseIncrements(p.json("increment"))
	if !ok {
		p.vm.ThrowType("%s: expected increment to be an object of integers, such as { hits: 1 }", p.what)
	}
	return increments
}

// parseIncrements parses a JSON object of integers. It reports false for anything else, and for an empty object.
func parseIncrements(data []byte) (map[string]int64, bool) {
	var parsed map[string]*int64 // with pointers, so that null can be rejected
	if json.Unmarshal(data, &parsed) != nil || len(parsed) == 0 {
		return nil, false
	}

	increments := make(map[string]int64, len(parsed))
	for name, n := range parsed {
		if n == nil {
			return nil, false
		}
		increments[name] = *n
	}
	return increments, true
}
