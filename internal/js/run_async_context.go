package js

import "github.com/dop251/goja"

// asyncContext is the basis of AsyncLocalStorage. It propagates a value from the running script to the promise
// reactions and timers that the script registers. It is created by the first call of [VM.SetAsyncContext].
//
// goja notifies the [asyncTracker] of promise reactions, but not of the jobs that call a thenable's then method. Those
// jobs need the value too, because libraries such as query builders do their work in that method. So whenever the value
// changes, a marker is added to the job queue. A marker is a no-op reaction that carries the new value. A job that goja
// does not report inherits the value of the preceding marker.
//
// When a marker runs, it queues another marker with a nil value. This ensures that the value is cleared once the queue
// is empty.
type asyncContext struct {
	current goja.Value // value of the running script
	queued  goja.Value // value of the marker that was queued last
	ambient goja.Value // value of the marker that ran last
	marking bool       // the reaction that is being registered is a marker
	enqueue func()     // registers a reaction that does nothing
}

func newAsyncContext(vm *VM) *asyncContext {
	noop := vm.rt.ToValue(func(goja.FunctionCall) goja.Value { return goja.Undefined() })
	return &asyncContext{enqueue: vm.newReactionEnqueuer(noop)}
}

// newReactionEnqueuer returns a function that queues a call of handler, by calling then on a promise that is already
// resolved.
func (vm *VM) newReactionEnqueuer(handler goja.Value) func() {
	resolved, resolve, _ := vm.NewPromise()
	resolve(goja.Undefined())
	promise := resolved.ToObject(vm.rt)

	// Promise.prototype.then looks up the promise's constructor. Set it to undefined, so that the lookup cannot run
	// user code.
	vm.Must(promise.DefineDataProperty(
		"constructor", goja.Undefined(), goja.FLAG_FALSE, goja.FLAG_FALSE, goja.FLAG_FALSE,
	))

	// Call the Go function directly. A goja.Callable would drain the job queue when it returns, which must not happen
	// between two jobs.
	then, ok := promise.Get("then").Export().(func(goja.FunctionCall) goja.Value)
	if !ok {
		vm.ThrowType("Promise.prototype.then is not a function")
	}

	call := goja.FunctionCall{This: promise, Arguments: []goja.Value{handler}}
	return func() { then(call) }
}

// enter makes v the async context of the running script, and of the promise jobs that are queued from now on.
func (c *asyncContext) enter(v goja.Value) {
	c.current = v
	c.queueMarker(v)
}

// queueMarker makes the promise jobs that are queued from now on inherit the async context v. It queues a marker, a
// no-op job that carries v, unless the last marker already carries v.
func (c *asyncContext) queueMarker(v goja.Value) {
	if c.queued != v {
		c.queued = v
		c.marking = true
		c.enqueue()
		c.marking = false
	}
}

// AsyncContext returns the value set by [VM.SetAsyncContext], or nil. In a timer or promise callback, this is initially
// the value that was current when the callback was registered.
func (vm *VM) AsyncContext() goja.Value {
	if vm.asyncContext == nil {
		return nil
	}
	return vm.asyncContext.current
}

// SetAsyncContext sets the value that [VM.AsyncContext] returns; v must be an object or nil. Promise reactions and
// timers that the script registers from now on inherit v. Other calls never see it.
func (vm *VM) SetAsyncContext(v goja.Value) {
	if vm.asyncContext == nil {
		if v == nil {
			return
		}
		vm.asyncContext = newAsyncContext(vm)
	}
	vm.asyncContext.enter(v)
}

// asyncTracker records which call registered each promise reaction. A reaction can run during a later call if the
// script saves a resolve function and calls it in another request. goja asks the tracker for a token when a reaction is
// registered, and passes the token back when the reaction runs.
type asyncTracker VM

// callToken records the call that registered a promise reaction, and the [asyncContext] value at that time. Tokens are
// created on demand and shared between reactions.
type callToken struct {
	call    uint64
	context goja.Value
	marker  bool
}

// Grab is called by goja when a promise reaction is registered. It returns the token that goja later passes to Resumed.
func (t *asyncTracker) Grab() any {
	if t.jobs != nil && t.jobs.scheduling {
		return jobReaction{}
	}

	ExpectReactions((*VM)(t))
	return t.register()
}

// register counts a new reaction or [Job], and returns its token.
func (t *asyncTracker) register() *callToken {
	t.pendingReactions++
	var value goja.Value
	if c := t.asyncContext; c != nil {
		if c.marking {
			return &callToken{call: t.callNumber, context: c.queued, marker: true}
		}
		value = c.current
	}

	// A timer of an earlier call is registering this reaction. Return a token that matches no call, so that the
	// reaction does not run as part of the current call.
	if t.inEarlierCall && t.loop.timers.earlierCallTimerHasRun {
		return &callToken{}
	}

	if t.callToken == nil || t.callToken.call != t.callNumber || t.callToken.context != value {
		t.callToken = &callToken{call: t.callNumber, context: value}
	}
	return t.callToken
}

// Resumed is called before a reaction runs.
func (t *asyncTracker) Resumed(token any) {
	if _, isJob := token.(jobReaction); !isJob {
		ExpectReactions((*VM)(t))
		t.restore(token)
	}
}

// restore sets t.inEarlierCall if an earlier call registered a reaction or [Job]. Otherwise it restores the async
// context value that the token recorded.
func (t *asyncTracker) restore(token any) {
	origin, ok := token.(*callToken)
	t.inEarlierCall = ok && origin.call != t.callNumber
	if ok && !t.inEarlierCall {
		t.pendingReactions--
	}

	c := t.asyncContext
	if c == nil {
		return
	}
	switch {
	case !ok || t.inEarlierCall:
		c.enter(nil)
	case origin.marker:
		c.ambient = origin.context
		c.queueMarker(nil)
	default:
		c.enter(origin.context)
	}
}

// Exited is called after a reaction has run.
func (t *asyncTracker) Exited() {
	t.inEarlierCall = false
	if c := t.asyncContext; c != nil {
		c.current = c.ambient
	}
}
