package stream

import (
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

//go:embed writable_classes.js
var writableSource string

var writableClasses = native.NewScript("WritableStream", writableSource, func(vm *js.VM) []goja.Value {
	return []goja.Value{vm.NewLazyObject(writableBindings), readableClasses.Object(vm)}
})

var writableBindings = []js.Export{
	native.Function("create", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return handleFor(vm, newWritable(vm, nil))
	}),
	action("setUp", func(w *writable, args arguments) { setUpWritable(w, args[0], args[1], args[2]) }),
	binding("locked", func(w *writable, _ arguments) goja.Value { return w.vm.Runtime().ToValue(w.writer != nil) }),
	binding("lock", func(w *writable, _ arguments) goja.Value { return handleFor(w.vm, w.lock()) }),
	binding("abort", func(w *writable, args arguments) goja.Value { return w.abort(args[0]).promise() }),
	binding("close", func(w *writable, _ arguments) goja.Value { return w.close().promise() }),

	// For the controller.
	binding("signal", func(w *writable, _ arguments) goja.Value { return w.signal() }),
	action("error", func(w *writable, args arguments) { w.fail(args[0]) }),

	// For the writer.
	binding("ready", func(lock *writer, _ arguments) goja.Value { return lock.ready.promise() }),
	binding("closed", func(lock *writer, _ arguments) goja.Value { return lock.closed.promise() }),
	binding("desiredSize", func(lock *writer, _ arguments) goja.Value {
		w := lock.stream
		if w.writer != lock {
			panic(typeError(w.vm, "desiredSize: the writer has released its lock"))
		}
		return desiredSize(w.vm, w.state, w.room())
	}),
	writerMethod("write", "write", func(w *writable, args arguments) *future { return w.write(args[0]) }),
	writerMethod("closeLocked", "close", func(w *writable, _ arguments) *future { return w.close() }),
	writerMethod("abortLocked", "abort", func(w *writable, args arguments) *future { return w.abort(args[0]) }),
	action("releaseLock", func(lock *writer, _ arguments) {
		if w := lock.stream; w.writer == lock {
			w.unlock(typeError(w.vm, "the writer has released its lock"))
		}
	}),
}

// writerMethod returns the binding for a method of a writer, which rejects once the lock is released.
func writerMethod(name, method string, fn func(*writable, arguments) *future) js.Export {
	return binding(name, func(lock *writer, args arguments) goja.Value {
		w := lock.stream
		if w.writer != lock {
			return settled(w.vm, typeError(w.vm, method+": the writer has released its lock")).promise()
		}
		return fn(w, args).promise()
	})
}

// scriptSink is the [sink] that a script passes to new WritableStream.
type scriptSink struct {
	controller                goja.Value
	onWrite, onClose, onAbort callback
}

// setUpWritable reads the arguments of new WritableStream in the standard's order, and starts the stream.
func setUpWritable(w *writable, underlying, queuing, controller goja.Value) {
	const class = "WritableStream"
	w.strategy = strategyOf(w.vm, queuing, 1, class)
	onAbort := callbackOf(w.vm, underlying, "abort", class)
	onClose := callbackOf(w.vm, underlying, "close", class)
	onStart := callbackOf(w.vm, underlying, "start", class)
	onWrite := callbackOf(w.vm, underlying, "write", class)

	w.sink = &scriptSink{controller: controller, onWrite: onWrite, onClose: onClose, onAbort: onAbort}
	resolvedWith(w.vm, onStart.callOrThrow(controller)).then(w.sinkDone)
}

func (s *scriptSink) write(chunk goja.Value) *future  { return s.onWrite.attempt(chunk, s.controller) }
func (s *scriptSink) close() *future                  { return s.onClose.attempt() }
func (s *scriptSink) abort(reason goja.Value) *future { return s.onAbort.attempt(reason) }
