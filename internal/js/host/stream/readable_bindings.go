package stream

import (
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

//go:embed readable_classes.js
var readableSource string

var readableClasses = native.NewScript("ReadableStream", readableSource, native.PassAsObject(
	native.Function("create", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return handleFor(vm, newReadable(vm, nil))
	}),
	action("setUp", func(r *readable, args arguments) { setUpReadable(r, args[0], args[1], args[2]) }),
	binding("locked", func(r *readable, _ arguments) goja.Value { return r.vm.Runtime().ToValue(r.reader != nil) }),
	binding("lock", func(r *readable, _ arguments) goja.Value { return handleFor(r.vm, r.lock()) }),
	binding("cancel", func(r *readable, args arguments) goja.Value { return r.cancel(args[0]).promise() }),
	binding("tee", func(r *readable, _ arguments) goja.Value {
		const copyChunks = false
		first, second := startTee(r, copyChunks)
		return r.vm.Runtime().NewArray(handleFor(r.vm, first), handleFor(r.vm, second))
	}),
	binding("pipeTo", func(r *readable, args arguments) goja.Value {
		return startPipe(r, args[0], args[1], "pipeTo").promise()
	}),
	action("pipeThrough", func(r *readable, args arguments) { startPipe(r, args[0], args[1], "pipeThrough") }),

	// For the controller.
	binding("desiredSize", func(r *readable, _ arguments) goja.Value { return desiredSize(r.vm, r.state, r.room()) }),
	action("enqueue", func(r *readable, args arguments) {
		r.throwIfClosed("enqueue")
		throwIf(r.enqueue(args[0]))
	}),
	action("close", func(r *readable, _ arguments) {
		r.throwIfClosed("close")
		r.close()
	}),
	action("error", func(r *readable, args arguments) { r.fail(args[0]) }),

	// For the reader.
	binding("closed", func(lock *reader, _ arguments) goja.Value { return lock.closed.promise() }),
	readerMethod("read", "read", func(r *readable, _ arguments) goja.Value {
		promise, resolve, reject := r.vm.NewPromise()
		r.read(&scriptRead{vm: r.vm, resolve: resolve, reject: reject})
		return promise
	}),
	readerMethod("cancelLocked", "cancel", func(r *readable, args arguments) goja.Value {
		return r.cancel(args[0]).promise()
	}),
	action("releaseLock", func(lock *reader, _ arguments) {
		if r := lock.stream; r.reader == lock {
			r.unlock(typeError(r.vm, "the reader has released its lock"))
		}
	}),
))

func (r *readable) throwIfClosed(method string) {
	if !r.acceptsChunks() {
		panic(typeError(r.vm, method+": the stream is closed"))
	}
}

// readerMethod returns the binding for a method of a reader, which rejects once the lock is released.
func readerMethod(name, method string, fn func(*readable, arguments) goja.Value) js.Export {
	return binding(name, func(lock *reader, args arguments) goja.Value {
		r := lock.stream
		if r.reader != lock {
			return settled(r.vm, typeError(r.vm, method+": the reader has released its lock")).promise()
		}
		return fn(r, args)
	})
}

// scriptRead is the [readRequest] of reader.read().
type scriptRead struct {
	vm              *js.VM
	resolve, reject func(goja.Value)
}

func (s *scriptRead) receive(chunk, err goja.Value) {
	if err != nil {
		s.reject(err)
		return
	}

	rt := s.vm.Runtime()
	result := rt.NewObject()
	native.Set(s.vm, result, "value", jsval.OrUndefined(chunk))
	native.Set(s.vm, result, "done", rt.ToValue(chunk == nil))
	s.resolve(result)
}

// scriptSource is the [source] that a script passes to new ReadableStream.
type scriptSource struct {
	stream           *readable
	controller       goja.Value
	onPull, onCancel callback
}

// setUpReadable reads the arguments of new ReadableStream in the standard's order, and starts the stream.
func setUpReadable(r *readable, underlying, queuing, controller goja.Value) {
	const class = "ReadableStream"
	r.strategy = strategyOf(r.vm, queuing, 1, class)
	r.source = &scriptSource{
		stream:     r,
		controller: controller,
		onCancel:   callbackOf(r.vm, underlying, "cancel", class),
		onPull:     callbackOf(r.vm, underlying, "pull", class),
	}

	started := callbackOf(r.vm, underlying, "start", class).callOrThrow(controller)
	futureOf(r.vm, started).then(r.start)
}

func (s *scriptSource) pull() (takesTime bool) {
	r := s.stream
	result, err := s.onPull.call(s.controller)
	if err != nil {
		r.fail(err)
		return false
	}

	_, isThenable := goja.AssertFunction(property(r.vm, result, "then"))
	if isThenable {
		futureOf(r.vm, result).then(r.pulled)
	}
	return isThenable
}

func (s *scriptSource) cancel(reason goja.Value) *future { return s.onCancel.attempt(reason) }
