package hook

import (
	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

type (
	method  = native.Method[*vmCache]
	members = native.Members[*vmCache]
)

// vmCache holds the native functions that implement the methods of ctx, request and the other views. Each function is
// created on first use, and is shared by all requests on the VM.
type vmCache struct {
	vm *js.VM
	rt *goja.Runtime

	ctx, request, response, upstream, query, record, message, socket members

	leftoverCalls int // the value of js.CallsWithLeftoverWork when this cache was created
	frames        int // how many frames (one for each request on the VM) have used this cache

	empty           goja.Value
	queryProto      *goja.Object // adds Symbol.iterator, which dynamic objects cannot have themselves
	callableRequest *goja.Object
	socketGetter    *goja.Object
}

type vmCacheKey struct{}

// cacheOf returns the vmCache to use for a new request on vm. It creates a fresh cache if an earlier request has left
// callbacks pending on the VM. Those callbacks may hold methods from the old cache, which would act on the new request
// if the cache were reused.
func cacheOf(vm *js.VM) *vmCache {
	latest := vm.CachedValue(vmCacheKey{}, func(vm *js.VM) any { return new(newVMCache(vm)) }).(**vmCache)
	if (*latest).leftoverCalls != js.CallsWithLeftoverWork(vm) {
		*latest = newVMCache(vm)
	}
	return *latest
}

func newVMCache(vm *js.VM) *vmCache {
	rt := vm.Runtime()
	return &vmCache{
		vm:            vm,
		rt:            rt,
		leftoverCalls: js.CallsWithLeftoverWork(vm),
		ctx:           members{Table: ctxMethods},
		request:       members{Table: requestMethods},
		response:      members{Table: responseMethods},
		upstream:      members{Table: upstreamMethods},
		query:         members{Table: queryMethods},
		record:        members{Table: recordMethods},
		message:       members{Table: messageMethods},
		socket:        members{Table: socketMethods},
		empty:         rt.ToValue(""),
	}
}

// runningFrame returns the frame of the running hook, or nil. If the VM is running a pending callback from an earlier
// request, it returns the frame only if c has served no request but the current one. Without this check, the callback
// could call a method that it saved from c during its own request, and the method would act on the current request.
func (c *vmCache) runningFrame() *frame {
	switch scope := c.vm.Scope().(type) {
	case *frame:
		return scope
	case sharedScope:
		if scope.f.cache == c && c.frames == 1 {
			return scope.f
		}
	}
	return nil
}

// currentFrame returns the frame of the running hook, and throws if there is none.
func (c *vmCache) currentFrame() *frame {
	f := c.runningFrame()
	if f == nil || f.cache != c || f.background.onlyBackgroundRemains() {
		c.vm.ThrowType("request is finished")
	}
	return f
}

// stringValue returns a JavaScript string. The empty string is cached.
func (c *vmCache) stringValue(s string) goja.Value {
	if s == "" {
		return c.empty
	}
	return c.rt.ToValue(s)
}
