package state

import (
	"time"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// documentObject converts a document to the object that scripts get.
func documentObject(vm *js.VM, doc *resource.Document) goja.Value {
	b := builder{vm, vm.Runtime().NewObject()}
	b.set("id", doc.ID)
	b.meta(doc.Meta)
	b.set("namespace", doc.Namespace)
	b.set("collection", doc.Collection)
	b.json("data", doc.Data)
	if !doc.ExpiresAt.IsZero() {
		b.set("expiresAt", doc.ExpiresAt.UTC().Format(time.RFC3339Nano))
	}
	return b.obj
}

// documentOrNull is like documentObject, but converts nil to null.
func documentOrNull(vm *js.VM, doc *resource.Document) goja.Value {
	if doc == nil {
		return goja.Null()
	}
	return documentObject(vm, doc)
}

// collectionObject converts a collection to the object that scripts get.
func collectionObject(vm *js.VM, c *resource.Collection) goja.Value {
	b := builder{vm, vm.Runtime().NewObject()}
	b.set("name", c.Name)
	b.meta(c.Meta)
	b.set("namespace", c.Namespace)
	if c.Schema != nil {
		b.json("schema", c.Schema)
	}
	b.set("type", c.Type)
	b.set("visibility", c.Visibility)
	b.set("tags", native.Strings(vm, c.Tags))
	return b.obj
}

// builder sets the properties of a new object. It ignores errors, because Set cannot fail on a new plain object.
type builder struct {
	vm  *js.VM
	obj *goja.Object
}

func (b builder) set(name string, v any) { _ = b.obj.Set(name, v) }

// json sets a property to the parsed value of data.
func (b builder) json(name string, data []byte) { b.set(name, native.ParseJSON(b.vm, data)) }

// meta sets the metadata that the store adds. The version is a Raft index, so it is below 2^53 and fits a Number.
func (b builder) meta(m resource.Meta) {
	b.set("createdAt", m.CreatedAt.UTC().Format(time.RFC3339Nano))
	b.set("updatedAt", m.UpdatedAt.UTC().Format(time.RFC3339Nano))
	b.set("version", int64(m.Version))
}
