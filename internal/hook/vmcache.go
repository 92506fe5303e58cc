package hook

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/fetch"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

type (
	method  = native.Method[*vmCache]
	members = native.Members[*vmCache]
)

// vmCache holds what the views of all requests on one VM share: the native functions behind their methods, each
// created on first use.
type vmCache struct {
	vm *js.VM
	rt *goja.Runtime

	ctx, request, response, upstream, query, record members

	fetches *fetch.Waiting
	warned  bool // warnCut has logged its warning
	unused  bool // warnUnused has logged its warning

	empty           goja.Value
	queryProto      *goja.Object // adds Symbol.iterator, which dynamic objects cannot have themselves
	callableRequest *goja.Object
}

type vmCacheKey struct{}

func cacheOf(vm *js.VM) *vmCache {
	return vm.Value(vmCacheKey{}, newVMCache).(*vmCache)
}

func newVMCache(vm *js.VM) any {
	rt := vm.Runtime()
	return &vmCache{
		vm: vm, rt: rt,
		ctx:      members{Table: ctxMethods},
		request:  members{Table: requestMethods},
		response: members{Table: responseMethods},
		upstream: members{Table: upstreamMethods},
		query:    members{Table: queryMethods},
		record:   members{Table: recordMethods},
		fetches:  fetch.WaitingOf(vm),
		empty:    rt.ToValue(""),
	}
}

// current returns the frame of the running hook, and throws if there is none.
func (c *vmCache) current() *frame {
	f, ok := c.vm.Scope().(*frame)
	if !ok || f.late.begun() {
		c.vm.ThrowType("request is finished")
	}
	return f
}

// warnCut logs a warning, once per VM, that a hook ended before a fetch that it did not await.
func (c *vmCache) warnCut() {
	if !c.warned {
		c.warned = true
		c.vm.Logger().Warn("a fetch was canceled because the hook ended first: await it, or pass it to ctx.waitUntil")
	}
}

// str returns a JavaScript string. The empty string is cached.
func (c *vmCache) str(s string) goja.Value {
	if s == "" {
		return c.empty
	}
	return c.rt.ToValue(s)
}
