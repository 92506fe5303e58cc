package jsjson

import (
	"slices"

	"github.com/dop251/goja"
)

type property struct {
	key   string
	value goja.Value
}

// withIndexed returns a new object without a prototype. It adds the integer-keyed properties in ascending order,
// followed by the properties of the object rest. Sorting them here avoids goja's own ordering, which takes quadratic
// time.
func (c *Codec) withIndexed(rest *goja.Object, indexed []property) *goja.Object {
	slices.SortStableFunc(indexed, func(a, b property) int { return compareIndexes(a.key, b.key) })
	obj := c.rt.CreateObject(nil)
	for _, prop := range indexed {
		c.host.StopIfInterrupted()
		c.putWithoutPrototype(obj, prop.key, prop.value)
	}

	for _, key := range c.keysWTF8(rest) {
		c.putWithoutPrototype(obj, key, c.getWTF8(rest, key))
	}
	return obj
}
