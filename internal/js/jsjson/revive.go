package jsjson

import (
	"strconv"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

// Revive applies the reviver function of JSON.parse to a parsed value.
func (c *Codec) Revive(v goja.Value, reviver goja.Callable) goja.Value {
	defer c.restoreDepth(c.depth)
	holder := c.rt.NewObject()
	c.defineWTF8(holder, "", v)
	return c.reviveProperty(reviver, holder, "")
}

// reviveProperty applies a reviver to the property key of holder, and returns the result. Nested values are processed
// first. Keys are in WTF-8, which extends UTF-8 so that it can hold the lone surrogates of JavaScript strings.
func (c *Codec) reviveProperty(reviver goja.Callable, holder *goja.Object, key string) goja.Value {
	c.host.StopIfInterrupted()
	v := jsval.OrUndefined(c.getWTF8(holder, key))

	if obj, ok := v.(*goja.Object); ok {
		c.enterNested("JSON.parse")
		reviveMember := func(key string) {
			if v := c.reviveProperty(reviver, obj, key); goja.IsUndefined(v) {
				c.deleteWTF8(obj, key)
			} else {
				c.defineWTF8(obj, key, v)
			}
		}

		if jsval.IsArray(c.rt, obj) {
			for i := range obj.Get("length").ToInteger() {
				reviveMember(strconv.FormatInt(i, 10))
			}
		} else {
			for _, key := range c.keysWTF8(obj) {
				reviveMember(key)
			}
		}
		c.depth--
	}

	return jsval.OrUndefined(jsval.Must(reviver(holder, c.fromWTF8(key), v)))
}

// restoreDepth, when deferred, undoes the calls of enterNested that an exception has unwound.
func (c *Codec) restoreDepth(depth int) { c.depth = depth }

// enterNested increments depth, and throws at the limit. function names the JavaScript function for the error message.
func (c *Codec) enterNested(function string) {
	if c.depth >= maxDepth {
		c.host.ThrowRange(function + ": nested too deep")
	}
	c.depth++
}
