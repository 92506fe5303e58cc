package js

import (
	"slices"

	"github.com/dop251/goja"
)

type jsonProperty struct {
	key   string
	value goja.Value
}

// withIndexed returns a new object without a prototype. It adds the integer-keyed properties in ascending order,
// followed by the properties of the object rest. Sorting them here avoids goja's own ordering, which takes quadratic
// time.
func (vm *VM) withIndexed(rest *goja.Object, indexed []jsonProperty) *goja.Object {
	slices.SortStableFunc(indexed, func(a, b jsonProperty) int { return compareIndexes(a.key, b.key) })
	obj := vm.rt.CreateObject(nil)
	for _, each := range indexed {
		vm.checkpoint()
		vm.put(obj, each.key, each.value)
	}
	for _, key := range vm.keysWTF8(rest) {
		vm.put(obj, key, vm.getWTF8(rest, key))
	}
	return obj
}
