package js

import (
	"maps"
	"reflect"
	"unsafe"
	"weak"

	"github.com/dop251/goja"
)

// digitTable remembers the literals of parsed numbers that JavaScript would format differently, such as 64-bit IDs.
//
// A table keyed by value would confuse IDs that round to the same float64, and mistake a computed number for a parsed
// one, so this one is keyed by identity. A number in a goja.Value is a Go interface that points to an immutable box.
// Assignment, spread and calls copy the pointer, while arithmetic allocates a new box, so a box in the table is always
// the parsed number. If goja unboxes and reboxes a number, the literal is lost, but it is never attributed to another
// number.
type digitTable struct {
	byBox map[uintptr]digitEntry
	most  int                // peak size of byBox
	cycle weak.Pointer[*int] // becomes nil at the next garbage collection, which tells sweep to run
}

type digitEntry struct {
	box     weak.Pointer[byte] // distinguishes the box from a later one at the same address
	literal string
}

// boxOf returns the data word of an interface value. It is compared, never dereferenced.
func boxOf(v goja.Value) *byte {
	return (*[2]*byte)(unsafe.Pointer(&v))[1]
}

// remember returns the number v in a new box, which it associates with literal.
func (t *digitTable) remember(v goja.Value, literal string) goja.Value {
	t.sweep()
	if t.byBox == nil {
		t.byBox = map[uintptr]digitEntry{}
	}
	own := reflect.New(reflect.TypeOf(v)).Elem() // Go and goja share the boxes of small integers and Infinity
	own.Set(reflect.ValueOf(v))
	v = own.Interface().(goja.Value)
	box := boxOf(v)
	t.byBox[uintptr(unsafe.Pointer(box))] = digitEntry{weak.Make(box), literal}
	return v
}

// literal returns the literal that v was parsed from, or "".
func (t *digitTable) literal(v goja.Value) string {
	if len(t.byBox) == 0 {
		return ""
	}
	box := boxOf(v)
	if e, ok := t.byBox[uintptr(unsafe.Pointer(box))]; ok && e.box.Value() == box {
		return e.literal
	}
	return ""
}

// sweep forgets the numbers that have been collected, once per garbage collection.
func (t *digitTable) sweep() {
	if len(t.byBox) == 0 || t.cycle.Value() != nil {
		return
	}
	t.most = max(t.most, len(t.byBox))
	maps.DeleteFunc(t.byBox, func(_ uintptr, e digitEntry) bool { return e.box.Value() == nil })
	if len(t.byBox) < t.most/4 { // maps do not shrink
		t.byBox, t.most = maps.Collect(maps.All(t.byBox)), 0
	}
	t.cycle = weak.Make(new(*int))
}

// HasDigits reports whether v is a number from ParseJSON that JavaScript would format differently from its original
// literal. WriteJSON preserves such literals.
func (vm *VM) HasDigits(v goja.Value) bool {
	return vm.json != nil && goja.IsNumber(v) && vm.json.digits.literal(v) != ""
}
