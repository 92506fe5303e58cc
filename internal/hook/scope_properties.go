package hook

import (
	"maps"
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// savedProps holds the properties of a [bag] between hooks.
type savedProps struct {
	json []byte // an object, or nil
	// lost has the class of each property that JSON cannot hold, such as a Map. The hook that sets one can use it, so
	// only a read in a later hook fails.
	lost map[string]string
}

// bag holds the custom properties that scripts set on ctx, request, response or response.locals. Between hooks the
// properties are stored as JSON, because the next hook may run on another VM. The methods' saved argument holds
// that JSON.
type bag struct{ obj *goja.Object }

// open returns the bag's JavaScript object. On first use, it restores the properties that earlier hooks saved as JSON.
func (b *bag) open(f *frame, saved *savedProps) *goja.Object {
	if b.obj != nil {
		return b.obj
	}

	if saved.json != nil {
		if v, err := f.vm.ParseJSON(saved.json); err == nil {
			b.obj, _ = v.(*goja.Object)
		}
	}
	if b.obj == nil {
		b.obj = f.cache.rt.NewObject()
	}

	for key, class := range saved.lost {
		f.defineLostProperty(b.obj, key, class)
	}
	return b.obj
}

// defineLostProperty gives obj a property that throws when it is read, until it is set again. It is not enumerable.
func (f *frame) defineLostProperty(obj *goja.Object, key, class string) {
	vm := f.vm
	get := vm.NewFunction("get", 0, func(goja.FunctionCall) goja.Value {
		vm.ThrowType(
			"an earlier hook has set %.100s to a value (%s) that JSON cannot hold: pass only plain data between hooks",
			key, class,
		)
		return nil
	})
	set := vm.NewFunction("set", 1, func(call goja.FunctionCall) goja.Value {
		vm.Must(obj.DefineDataProperty(key, call.Argument(0), goja.FLAG_TRUE, goja.FLAG_TRUE, goja.FLAG_TRUE))
		return goja.Undefined()
	})

	const configurable, enumerable = goja.FLAG_TRUE, goja.FLAG_FALSE
	vm.Must(obj.DefineAccessorProperty(key, get, set, configurable, enumerable))
}

// get returns a property of the bag, or nil.
func (b *bag) get(f *frame, saved *savedProps, key string) goja.Value {
	if b.obj == nil && saved.json == nil {
		return nil
	}
	return b.open(f, saved).Get(key)
}

// has reports whether a script has put key into the bag.
func (b *bag) has(f *frame, saved *savedProps, key string) bool {
	if b.obj == nil && saved.json == nil {
		return false
	}
	return slices.Contains(b.open(f, saved).GetOwnPropertyNames(), key)
}

func (b *bag) set(f *frame, saved *savedProps, key string, v goja.Value) bool {
	return b.open(f, saved).Set(key, v) == nil
}

func (b *bag) delete(f *frame, saved *savedProps, key string) bool {
	if b.obj == nil && saved.json == nil {
		return true
	}
	return b.open(f, saved).Delete(key) == nil
}

// save saves the bag's properties as JSON, which omits functions.
func (b *bag) save(f *frame, saved *savedProps) {
	if b.obj == nil {
		return
	}

	obj := b.obj
	b.obj = nil
	keys := obj.Keys()
	// A lost property stays so, unless this hook has set or deleted it.
	maps.DeleteFunc(saved.lost, func(key, _ string) bool {
		return slices.Contains(keys, key) || !slices.Contains(obj.GetOwnPropertyNames(), key)
	})
	if len(keys) == 0 && len(saved.lost) == 0 {
		saved.json = nil
		return
	}

	var err error
	if saved.json, err = f.vm.StringifyExactlyToKeep("ctx", obj); err != nil {
		saved.saveSeparately(f, obj)
	}
}

// saveSeparately saves those properties of obj that JSON can hold, and records the others as lost.
func (s *savedProps) saveSeparately(f *frame, obj *goja.Object) {
	if s.lost == nil {
		s.lost = map[string]string{}
	}

	kept := f.cache.rt.CreateObject(nil)
	for _, key := range obj.Keys() {
		v := obj.Get(key)
		if _, err := f.vm.StringifyExactlyToKeep("ctx", v); err != nil {
			s.lost[key] = native.TypeName(v)
		} else {
			native.Set(f.vm, kept, key, v)
		}
	}
	s.json = native.Rethrow(f.vm.StringifyExactly(kept))
}

// hasUnsavedCustomProps reports whether the running hook has accessed custom properties, which saveCustomProps must
// then save.
func (f *frame) hasUnsavedCustomProps() bool {
	return f.locals.obj != nil || f.ctxBag.obj != nil || f.requestBag.obj != nil || f.responseBag.obj != nil
}

// saveCustomProps saves the custom properties of ctx, request, response and response.locals as JSON for later hooks. It
// may run script code (toJSON, getters).
func (f *frame) saveCustomProps() {
	if !f.hasUnsavedCustomProps() {
		return
	}
	f.locals.save(f, &f.scope.ensureExtras().locals)
	f.ctxBag.save(f, &f.scope.ensureExtras().ctx)
	f.requestBag.save(f, &f.scope.ensureExtras().request)
	f.responseBag.save(f, &f.scope.ensureExtras().response)
}

// discardCustomProps discards a failed hook's unsaved changes to the custom properties of ctx, request, response and
// locals.
func (f *frame) discardCustomProps() {
	f.locals = bag{}
	f.ctxBag = bag{}
	f.requestBag = bag{}
	f.responseBag = bag{}
}
