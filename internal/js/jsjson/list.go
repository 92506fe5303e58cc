package jsjson

import (
	"cmp"
	"iter"
	"slices"
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// This file runs array methods on a lazy array without creating an object for each item. The callback gets a [cursor].

// Reader says, for the first two parameters of a function, whether it may get a cursor in place of an item.
type Reader [2]bool

// RunArrayMethod runs map, filter, forEach, reduce, sort or toSorted. readerOf describes the callback. The result is
// nil, and nothing has happened, unless the array is lazy and the callback accepts a cursor.
func (c *Codec) RunArrayMethod(name string, call goja.FunctionCall, readerOf func(goja.Value) Reader) goja.Value {
	lv := c.plainLazyArray(call.This)
	if lv == nil {
		return nil
	}

	callback := call.Argument(0)
	reader := readerOf(callback)
	switch {
	case name == "map" && reader[0]:
		return lv.mapItems(callback, call.Argument(1))
	case name == "filter" && reader[0]:
		return lv.filter(callback, call.Argument(1))
	case name == "forEach" && reader[0]:
		return lv.forEach(callback, call.Argument(1))
	case name == "reduce" && reader[1] && len(call.Arguments) > 1:
		return lv.reduce(callback, call.Argument(1))
	case name == "sort" && reader[0] && reader[1]:
		return lv.sort(callback)
	case name == "toSorted" && reader[0] && reader[1]:
		return lv.toSorted(callback)
	}
	return nil
}

// plainLazyArray returns the lazy array behind v, if it still holds its elements and its methods create plain arrays.
func (c *Codec) plainLazyArray(v goja.Value) *lazyValue {
	obj, ok := v.(*goja.Object)
	if !ok {
		return nil
	}
	lv := c.lazyOf(obj)
	if lv == nil || !lv.isArray || lv.materialized || lv.target.Prototype() != c.arrayPrototype {
		return nil
	}

	array := c.host.Builtin("Array")
	if obj.Get("constructor") != array || array.GetSymbol(goja.SymSpecies) != array {
		return nil
	}
	return lv
}

// element returns element i, which may be an [item], or nil for a hole. A callback may have changed the array.
func (lv *lazyValue) element(i int) goja.Value {
	if !lv.materialized && lv.indexIfPresent(i) >= 0 {
		return lv.entry(i)
	}
	if !lv.codec.inherits(lv.proxy, strconv.Itoa(i)) {
		return nil
	}
	return lv.proxy.GetIdx(int64(i))
}

// all iterates over the indexes and elements up to the array's present length, and skips holes.
func (lv *lazyValue) all() iter.Seq2[int, goja.Value] {
	return func(yield func(int, goja.Value) bool) {
		for i := range lv.length() {
			element := lv.element(i)
			if element == nil {
				continue
			}
			if !yield(i, element) {
				return
			}
		}
	}
}

// visitor calls the callback of map, filter or forEach.
type visitor struct {
	list     *lazyValue
	callback jsval.Func
	this     goja.Value
	args     [3]goja.Value // one allocation serves all calls
}

func (lv *lazyValue) newVisitor(callback, this goja.Value) *visitor {
	return &visitor{list: lv, callback: jsval.NativeFunc(callback), this: this}
}

// visit returns the callback's result for element i, which may be an [item].
func (v *visitor) visit(cur *cursor, i int, element goja.Value) goja.Value {
	v.args = [...]goja.Value{cur.standFor(element), v.list.codec.rt.ToValue(i), v.list.proxy}
	result := v.callback(goja.FunctionCall{This: v.this, Arguments: v.args[:]})
	if result == cur.object { // the callback has returned its parameter
		return element
	}
	return result
}

func (lv *lazyValue) mapItems(callback, this goja.Value) goja.Value {
	v := lv.newVisitor(callback, this)
	plainCursor := lv.codec.newCursor()

	// There is only one cursor for rows, and this call may be nested in the callback of another.
	rowCursor := lv.codec.cursorForRows()
	outer := rowCursor.at
	defer func() { rowCursor.at = outer }()

	results := slices.Repeat([]goja.Value{absent}, lv.length())
	for i, element := range lv.all() {
		cur := plainCursor
		if mayBecomeRow(element) {
			cur = rowCursor
		}
		results[i] = v.visit(cur, i, element)
	}
	return lv.codec.newList(results)
}

func (lv *lazyValue) filter(callback, this goja.Value) goja.Value {
	v := lv.newVisitor(callback, this)
	cur := lv.codec.newCursor()

	var kept []goja.Value
	for i, element := range lv.all() {
		result := v.visit(cur, i, element)
		if _, isItem := result.(*item); isItem || result.ToBoolean() {
			kept = append(kept, element)
		}
	}
	return lv.codec.newList(kept)
}

func (lv *lazyValue) forEach(callback, this goja.Value) goja.Value {
	v := lv.newVisitor(callback, this)
	cur := lv.codec.newCursor()
	for i, element := range lv.all() {
		v.visit(cur, i, element)
	}
	return goja.Undefined()
}

func (lv *lazyValue) reduce(callback, total goja.Value) goja.Value {
	fn := jsval.NativeFunc(callback)
	cur := lv.codec.newCursor()
	var args [4]goja.Value
	for i, element := range lv.all() {
		args = [...]goja.Value{total, cur.standFor(element), lv.codec.rt.ToValue(i), lv.proxy}
		total = fn.Call(args[:]...)
	}
	return total
}

func (lv *lazyValue) toSorted(comparator goja.Value) goja.Value {
	sorted := lv.sortedElements(comparator)
	if sorted == nil {
		return nil
	}
	return lv.codec.newList(sorted)
}

func (lv *lazyValue) sort(comparator goja.Value) goja.Value {
	sorted := lv.sortedElements(comparator)
	if sorted == nil {
		return nil
	}

	if !lv.materialized && len(lv.values) == len(sorted) {
		lv.values = sorted
		lv.releaseText()
		return lv.proxy
	}

	// The comparator has changed the array.
	for i, element := range sorted {
		if err := lv.proxy.Set(strconv.Itoa(i), reveal(element)); err != nil {
			panic(err)
		}
	}
	return lv.proxy
}

// sortedElements returns the elements in order. It returns nil if there are holes or undefined values, which have
// their own rules.
func (lv *lazyValue) sortedElements(comparator goja.Value) []goja.Value {
	elements := make([]goja.Value, lv.length())
	for i := range elements {
		if lv.indexIfPresent(i) < 0 || goja.IsUndefined(lv.entry(i)) {
			return nil
		}
		elements[i] = lv.entry(i)
		if it, ok := elements[i].(*item); ok && !it.isOrdinary() {
			it.src.parseCount += fewReads // the comparator reads each item many times, so cache from the first read
		}
	}

	fn := jsval.NativeFunc(comparator)
	left := lv.codec.newCursor()
	right := lv.codec.newCursor()
	var args [2]goja.Value

	// goja uses the same algorithm, so even an inconsistent comparator gives the same order as in an ordinary array.
	slices.SortStableFunc(elements, func(a, b goja.Value) int {
		args = [...]goja.Value{left.standFor(a), right.standFor(b)}
		order := fn.Call(args[:]...)
		if order == left.object { // the comparator has returned its parameter
			order = reveal(a)
		}
		if order.ToFloat() < 0 { // the algorithm asks nothing else
			return -1
		}
		return 0
	})
	return elements
}

// Slice runs Array.prototype.slice on a lazy array, and leaves the items without proxies. For any other value, or with
// arguments whose conversion could run a script, it returns nil.
func (c *Codec) Slice(call goja.FunctionCall) goja.Value {
	lv := c.plainLazyArray(call.This)
	if lv == nil || slices.ContainsFunc(call.Arguments, jsval.IsObject) {
		return nil
	}

	length := int64(lv.length())
	start := clampIndex(call.Argument(0).ToInteger(), length)
	end := length
	if !goja.IsUndefined(call.Argument(1)) {
		end = clampIndex(call.Argument(1).ToInteger(), length)
	}

	var elements []goja.Value
	for i := start; i < end; i++ {
		c.host.StopIfInterrupted()
		elements = append(elements, cmp.Or(lv.element(int(i)), absent))
	}
	return c.newList(elements)
}

// clampIndex converts an index, which counts from the end if it is negative, to a position in an array.
func clampIndex(i, length int64) int64 {
	if i < 0 {
		return max(length+i, 0)
	}
	return min(i, length)
}

// newList returns an array of values. If they include items or holes, it is a lazy one that has no text.
func (c *Codec) newList(values []goja.Value) goja.Value {
	needsLazyArray := slices.ContainsFunc(values, func(v goja.Value) bool {
		_, isItem := v.(*item)
		return isItem || v == absent
	})
	if needsLazyArray {
		return (&lazyValue{codec: c, isArray: true, values: values}).newProxy()
	}

	list := make([]any, len(values))
	for i, v := range values {
		list[i] = v
	}
	return c.rt.NewArray(list...)
}
