package jsjson

import (
	"maps"
	"slices"

	"github.com/dop251/goja"
)

// Cloner copies lazy values and records for one call of structuredClone. A copy shares the text of its source, so what
// the script has not read stays unparsed in both.
//
// Parsing a copy is not exempt from the CPU limit, because a script can make any number of them.
type Cloner struct {
	codec      *Codec
	cloneValue func(goja.Value) goja.Value
	// Two lists can share an item, and two records their JSON source. These maps make the copies share them too.
	items map[*record]*item
	texts map[*recordText]*recordText
}

// NewCloner returns a Cloner. cloneValue returns the copy of a value that the script has read or assigned. It must
// leave the contents of that copy for later, so that nesting causes no recursion.
func (c *Codec) NewCloner(cloneValue func(goja.Value) goja.Value) *Cloner {
	return &Cloner{
		codec:      c,
		cloneValue: cloneValue,
		items:      map[*record]*item{},
		texts:      map[*recordText]*recordText{},
	}
}

// Begin returns a copy of source that still refers to the same nested objects, until it is passed to [Cloner.Finish].
// It returns nil if source has no text to share.
func (c *Cloner) Begin(source *goja.Object) goja.Value {
	if r := recordOf(source); r != nil {
		return c.beginRecord(r).object()
	}

	lv := c.codec.lazyOf(source)
	if lv == nil || lv.materialized {
		return nil
	}
	clone := *lv
	clone.src.exemptFromCPULimit = false
	clone.values = slices.Clone(lv.values)
	clone.elements = slices.Clone(lv.elements)
	clone.members = slices.Clone(lv.members)
	clone.indexByKey = maps.Clone(lv.indexByKey)
	return clone.newProxy()
}

func (c *Cloner) beginRecord(r *record) *item {
	if c.items[r] == nil {
		c.items[r] = &item{record: *r.clone()}
	}
	return c.items[r]
}

// Finish replaces the nested objects in a result of [Cloner.Begin] with their copies.
func (c *Cloner) Finish(clone *goja.Object) {
	if r := recordOf(clone); r != nil {
		c.finishRecord(r)
		return
	}

	lv := c.codec.lazyOf(clone)
	if lv == nil { // a setter of Object.prototype has got hold of the record, and has made it an ordinary object
		return
	}

	values := lv.values
	for i, v := range values {
		c.codec.host.StopIfInterrupted()
		if v != nil && v != absent {
			values[i] = c.cloneEntry(v)
		}
	}
}

// cloneEntry copies an entry of a lazy value. The copy of an item has no proxy.
func (c *Cloner) cloneEntry(v goja.Value) goja.Value {
	it, ok := v.(*item)
	if !ok || it.proxy != nil {
		return c.cloneValue(reveal(v))
	}

	clone := c.items[&it.record]
	if clone == nil {
		clone = c.beginRecord(&it.record)
		c.finishRecord(&clone.record)
	}
	return clone
}

func (c *Cloner) finishRecord(r *record) {
	source := r.src
	text := c.cloneText(source)
	assigned := r.assigned
	r.src = text

	for _, slot := range r.shape.slots {
		switch {
		case slot < 0:
			assigned[^slot] = c.cloneValue(assigned[^slot])
		case source.holdsObject(slot):
			text.keep(slot, c.cloneValue(source.parsed[slot]))
		}
	}
}

// cloneText returns the copy of t, in which nothing is parsed at first.
func (c *Cloner) cloneText(t *recordText) *recordText {
	if c.texts[t] == nil {
		c.texts[t] = &recordText{text: t.text, offsets: t.offsets, nestedOptions: t.nestedOptions}
	}
	return c.texts[t]
}
