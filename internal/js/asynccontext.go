package js

import "github.com/dop251/goja"

// asyncContext carries a value from script to the promise reactions and timers that it registers. A VM has none
// until [VM.SetAsyncContext] is first called.
//
// goja reports reactions to the [asyncTracker], but not the jobs that call the then method of a thenable, in which
// query builders do their work. So each change of the value also adds a marker to the job queue, and a job that is
// not a reaction gets the value of the marker before it. Every marker is followed by an empty one, so no value
// outlives the queue.
type asyncContext struct {
	current goja.Value // of the running script
	queued  goja.Value // of the last marker that was added
	ambient goja.Value // of the last marker that has run
	marking bool       // the reaction that is being registered is a marker
	enqueue func()     // registers a reaction that does nothing
}

func newAsyncContext(vm *VM) *asyncContext {
	settled, resolve, _ := vm.NewPromise()
	resolve(goja.Undefined())
	promise := settled.ToObject(vm.rt)
	// With constructor undefined, the then method runs no user code.
	vm.Must(promise.DefineDataProperty("constructor", goja.Undefined(), goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE))
	// A goja.Callable would run the queue on return, which must not happen between two jobs.
	then, ok := promise.Get("then").Export().(func(goja.FunctionCall) goja.Value)
	if !ok {
		vm.ThrowType("Promise.prototype.then is not a function")
	}
	noop := vm.rt.ToValue(func(goja.FunctionCall) goja.Value { return goja.Undefined() })
	call := goja.FunctionCall{This: promise, Arguments: []goja.Value{noop}}
	return &asyncContext{enqueue: func() { then(call) }}
}

// enter makes v the value of the running script.
func (c *asyncContext) enter(v goja.Value) {
	c.current = v
	c.mark(v)
}

// mark gives v to the jobs that are queued from now on.
func (c *asyncContext) mark(v goja.Value) {
	if c.queued != v {
		c.queued, c.marking = v, true
		c.enqueue()
		c.marking = false
	}
}

// AsyncContext returns the value that the running script has set or inherited, or nil.
func (vm *VM) AsyncContext() goja.Value {
	if vm.context == nil {
		return nil
	}
	return vm.context.current
}

// SetAsyncContext sets a value, an object or nil, for the running script and for the promise reactions and timers
// that it registers from now on. No other call ever sees it.
func (vm *VM) SetAsyncContext(v goja.Value) {
	if vm.context == nil {
		if v == nil {
			return
		}
		vm.context = newAsyncContext(vm)
	}
	vm.context.enter(v)
}

// asyncTracker distinguishes continuations of the running call from those of an earlier one, which run when a script
// saves a resolve function and calls it in a later request. goja requests a token whenever a reaction is registered and
// passes it back when the reaction runs.
type asyncTracker VM

// callToken identifies a call and a value of its [asyncContext]. It is created when the first such reaction is
// registered.
type callToken struct {
	call    uint64
	context goja.Value
	marker  bool
}

// Grab returns the token of the running script.
func (t *asyncTracker) Grab() any {
	t.reactions++
	var value goja.Value
	if c := t.context; c != nil {
		if c.marking {
			return &callToken{t.call, c.queued, true}
		}
		value = c.current
	}
	if t.foreign && t.loop.timers.resumed { // what an earlier call's timer starts stays apart from this call
		return &callToken{}
	}
	if t.token == nil || t.token.call != t.call || t.token.context != value {
		t.token = &callToken{call: t.call, context: value}
	}
	return t.token
}

// Resumed is called before a reaction runs.
func (t *asyncTracker) Resumed(token any) {
	from, ok := token.(*callToken)
	if t.foreign = ok && from.call != t.call; ok && !t.foreign {
		t.reactions--
	}
	switch c := t.context; {
	case c == nil:
	case !ok || t.foreign:
		c.enter(nil)
	case from.marker:
		c.ambient = from.context
		c.mark(nil)
	default:
		c.enter(from.context)
	}
}

// Exited is called after a reaction has run.
func (t *asyncTracker) Exited() {
	t.foreign = false
	if c := t.context; c != nil {
		c.current = c.ambient
	}
}
