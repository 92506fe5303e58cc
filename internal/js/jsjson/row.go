package jsjson

import (
	"slices"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// A row is the object literal that a callback of map returns, built as a record. It shares the text of the item that
// the callback got, so the fields that it only copies are never parsed. This file has the functions that the compiler
// calls for that; see rowBuilder in package compiler.

// maxRowSource is the size in bytes of the largest item that rows are made from. A row keeps all that text in memory.
const maxRowSource = 2 << 10

// Column is one property or spread of an object literal.
type Column struct {
	Kind    ColumnKind
	Key     string   // the property's key, for which [IsRecordKey] is true; unused in a spread
	Field   string   // the key of the item that a CopiedColumn reads
	Omitted []string // the keys of the item that a SpreadColumn leaves out
}

// ColumnKind says where the value of a [Column] comes from.
type ColumnKind int

// The kinds of columns.
const (
	ComputedColumn ColumnKind = iota // key: expression
	CopiedColumn                     // key: item.field
	SpreadColumn                     // ...item
)

// RowStep is the columns that one call adds to a row. The computed ones come first.
type RowStep []Column

// rowChange identifies a step that is applied to a row of one shape, for an item of one shape.
type rowChange struct {
	step      int
	row, item *shape
}

// rowLayout is the effect of a [rowChange].
type rowLayout struct {
	shape *shape
	// fieldsToRead are the copied fields that are not in the item's text. Their values are assigned to the row after
	// the computed ones.
	fieldsToRead []string
}

// mayBecomeRow reports whether an element of a list is an item that rows are made from.
func mayBecomeRow(element goja.Value) bool {
	it, ok := element.(*item)
	return ok && !it.isOrdinary() && len(it.src.text) <= maxRowSource
}

// RowCursor returns the cursor whose item the functions row and leaf read. Compiled code calls them only if that is its
// parameter.
func (c *Codec) RowCursor() goja.Value { return c.cursorForRows().object }

func (c *Codec) cursorForRows() *cursor {
	if c.rowCursor == nil {
		c.rowCursor = c.newCursor()
	}
	return c.rowCursor
}

// row implements row(step, draft, ...computed), which adds the columns of a step to a draft and returns the new draft.
// A draft is null at first, and then an [item], which compiled code only passes to the next step or returns to map.
func (c *objectCopier) row(call goja.FunctionCall) goja.Value {
	step := int(call.Arguments[0].ToInteger())
	draft := call.Arguments[1]
	computed := call.Arguments[2:]
	cur := c.codec.rowCursor
	source := cur.at
	if source.isOrdinary() {
		return c.rowOfOrdinaryItem(c.rowSteps[step], draft, computed)
	}

	row, ok := draft.(*item)
	if !ok {
		row = &item{codec: c.codec, src: source.src}
	}
	layout := c.layoutOf(rowChange{step: step, row: row.shape, item: source.shape}, len(row.assigned))

	row.shape = layout.shape
	row.assigned = append(row.assigned, computed...)
	for _, field := range layout.fieldsToRead {
		row.assigned = append(row.assigned, jsval.OrUndefined(cur.Get(field)))
	}
	return row
}

// layoutOf returns the effect of a change on a row that has a number of assigned values. The result is cached. That
// number follows from the row's shape, because each layout has its own shape.
func (c *objectCopier) layoutOf(change rowChange, assigned int) *rowLayout {
	shapes := &c.codec.shapes
	if layout := shapes.layouts[change]; layout != nil {
		return layout
	}

	layout := new(rowLayout)
	var keys []string
	var slots []int
	if change.row != nil {
		keys = slices.Clone(change.row.keys)
		slots = slices.Clone(change.row.slots)
	}

	put := func(key string, slot int) {
		if i := slices.Index(keys, key); i >= 0 { // a repeated key keeps its position
			slots[i] = slot
			return
		}
		keys = append(keys, key)
		slots = append(slots, slot)
	}
	putAssigned := func(key string) {
		put(key, ^assigned)
		assigned++
	}
	putCopied := func(key, field string) {
		if slot, ok := change.item.slotInText(field); ok {
			put(key, slot)
			return
		}
		putAssigned(key)
		layout.fieldsToRead = append(layout.fieldsToRead, field)
	}

	for _, column := range c.rowSteps[change.step] {
		switch column.Kind {
		case ComputedColumn:
			putAssigned(column.Key)
		case CopiedColumn:
			putCopied(column.Key, column.Field)
		case SpreadColumn:
			for _, key := range change.item.keys {
				if !slices.Contains(column.Omitted, key) {
					putCopied(key, key)
				}
			}
		}
	}

	layout.shape = shapes.newShape(keys, slots)
	shapes.layouts[change] = layout
	return layout
}

// rowOfOrdinaryItem is row for an item that the callback has turned into an ordinary object, which may have any keys.
// The result is an ordinary object too.
func (c *objectCopier) rowOfOrdinaryItem(step RowStep, draft goja.Value, computed []goja.Value) goja.Value {
	source := c.codec.rowCursor.at.proxy
	obj := c.toOrdinary(reveal(draft))
	_ = obj.SetPrototype(nil) // an earlier step may have set it

	for i, column := range step {
		switch column.Kind {
		case ComputedColumn:
			_ = obj.Set(column.Key, computed[i])
		case CopiedColumn:
			_ = obj.Set(column.Key, jsval.OrUndefined(source.Get(column.Field)))
		case SpreadColumn:
			// Nothing is omitted: a step that omits keys runs before the callback can change the item.
			c.assign.Call(obj, source)
		}
	}

	_ = obj.SetPrototype(c.prototype)
	return obj
}

// leaf implements leaf(field, ...keys), which reads item.field.key from the text, without building the objects on the
// way. It returns undefined unless it finds a primitive there, and the script then reads the value in the usual way.
func (c *objectCopier) leaf(call goja.FunctionCall) goja.Value {
	r := c.codec.rowCursor.at
	if r.isOrdinary() || r.src.nestedOptions.quirks&quirkIrregularKeys != 0 { // a key may be repeated
		return goja.Undefined()
	}
	slot, ok := r.shape.slotInText(call.Arguments[0].String())
	if !ok || r.src.holdsObject(slot) {
		return goja.Undefined()
	}

	p := r.parserOf(slot)
	for _, key := range call.Arguments[1:] {
		if found := p.seekMember(key.String()); !found {
			return goja.Undefined()
		}
	}
	if p.peek() == '{' || p.peek() == '[' {
		return goja.Undefined()
	}
	return p.ordinaryValue()
}

// seekMember moves from the start of an object to the value of a key. It reports false if there is no such value.
func (p *parser) seekMember(want string) bool {
	if p.peek() != '{' {
		return false
	}

	for more := p.enterContainer('}'); more; more = p.nextEntry('}') {
		key, _ := p.parseString()
		p.expectColon()
		if key == want {
			return true
		}
		p.pos = p.valueEnd(p.pos)
	}
	return false
}
