package jsjson

import (
	"maps"
	"reflect"
	"unsafe"
	"weak"

	"github.com/dop251/goja"
)

// digitTable stores the original text of parsed numbers that JavaScript would format differently, such as 64-bit IDs.
//
// The table is keyed by identity rather than by value. Different IDs can round to the same float64, and a computed
// number can equal a parsed number.
//
// A goja.Value is a Go interface, so it holds a pointer to an immutable copy of the number, called a box. Assignments,
// spreads and calls copy that pointer, whereas arithmetic allocates a new box. The address of the box therefore
// identifies a parsed number. If goja moves a number to a new box, the text is lost, but it is never attributed to
// another number.
type digitTable struct {
	byBox    map[uintptr]digitEntry
	peakSize int                // the largest size of byBox since it was built
	cycle    weak.Pointer[*int] // becomes nil at the next garbage collection, which tells removeCollected to run
}

// digitEntry is the original text of one parsed number.
type digitEntry struct {
	box     weak.Pointer[byte] // distinguishes the box from a later one at the same address
	literal string
}

// boxOf returns the data pointer of the interface value v. The pointer is only compared, never dereferenced.
func boxOf(v goja.Value) *byte {
	return (*[2]*byte)(unsafe.Pointer(&v))[1]
}

// remember returns a copy of the number v that has a unique address, and records literal as its original text.
func (t *digitTable) remember(v goja.Value, literal string) goja.Value {
	t.removeCollected()
	if t.byBox == nil {
		t.byBox = map[uintptr]digitEntry{}
	}

	// Force a new allocation. Go and goja share one allocation among equal small integers and among infinities, so the
	// address of v may not be unique.
	boxed := reflect.New(reflect.TypeOf(v)).Elem()
	boxed.Set(reflect.ValueOf(v))
	v = boxed.Interface().(goja.Value)

	box := boxOf(v)
	t.byBox[uintptr(unsafe.Pointer(box))] = digitEntry{box: weak.Make(box), literal: literal}
	return v
}

// originalText returns the original JSON text that remember recorded for the number v, or "" if there is none.
func (t *digitTable) originalText(v goja.Value) string {
	if len(t.byBox) == 0 {
		return ""
	}
	box := boxOf(v)
	if e, ok := t.byBox[uintptr(unsafe.Pointer(box))]; ok && e.box.Value() == box {
		return e.literal
	}
	return ""
}

// removeCollected removes the entries of numbers that have been garbage collected. It does so at most once per GC
// cycle.
func (t *digitTable) removeCollected() {
	if len(t.byBox) == 0 || t.cycle.Value() != nil {
		return
	}

	t.peakSize = max(t.peakSize, len(t.byBox))
	maps.DeleteFunc(t.byBox, func(_ uintptr, e digitEntry) bool { return e.box.Value() == nil })
	if len(t.byBox) < t.peakSize/4 { // rebuild the map, because Go maps never shrink
		t.byBox = maps.Collect(maps.All(t.byBox))
		t.peakSize = 0
	}

	t.cycle = weak.Make(new(*int))
}

// HasOriginalDigits reports whether v is a number from Parse that JavaScript would format differently from its original
// literal.
func (c *Codec) HasOriginalDigits(v goja.Value) bool {
	return goja.IsNumber(v) && c.digits.originalText(v) != ""
}
