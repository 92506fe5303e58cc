package stream

import (
	_ "embed" // for go:embed

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
	"github.com/dgate-io/caddy-dgate/internal/js/jsval"
)

//go:embed transform_classes.js
var transformSource string

var transformClasses = native.NewScript("TransformStream", transformSource, func(vm *js.VM) []goja.Value {
	return []goja.Value{vm.NewLazyObject(transformBindings), readableClasses.Object(vm), writableClasses.Object(vm)}
})

var transformBindings = []js.Export{
	native.Function("create", 0, func(vm *js.VM, _ goja.FunctionCall) goja.Value {
		return handleFor(vm, newTransform(vm))
	}),
	action("setUp", func(t *transform, args arguments) { setUpTransform(t, args[0], args[1], args[2], args[3]) }),
	action("setUpEncoder", func(t *transform, _ arguments) {
		t.transformer = &textEncoder{stream: t}
		t.startAfter(settled(t.vm, nil))
	}),
	binding("input", func(t *transform, _ arguments) goja.Value { return handleFor(t.vm, t.input) }),
	binding("output", func(t *transform, _ arguments) goja.Value { return handleFor(t.vm, t.output) }),

	// For the controller.
	binding("desiredSize", func(t *transform, _ arguments) goja.Value {
		return desiredSize(t.vm, t.output.state, t.output.room())
	}),
	action("enqueue", func(t *transform, args arguments) { t.enqueue(args[0]) }),
	action("error", func(t *transform, args arguments) { t.fail(args[0]) }),
	action("terminate", func(t *transform, _ arguments) {
		t.output.close()
		t.failInput(typeError(t.vm, "the transformation has ended"))
	}),
}

// scriptTransformer is the [transformer] that a script passes to new TransformStream.
type scriptTransformer struct {
	stream                         *transform
	controller                     goja.Value
	onTransform, onFlush, onCancel callback
}

// setUpTransform reads the arguments of new TransformStream, and starts the stream.
func setUpTransform(t *transform, methods, inputStrategy, outputStrategy, controller goja.Value) {
	const class = "TransformStream"
	s := &scriptTransformer{stream: t, controller: controller}
	s.onCancel = callbackOf(t.vm, methods, "cancel", class)
	s.onFlush = callbackOf(t.vm, methods, "flush", class)
	onStart := callbackOf(t.vm, methods, "start", class)
	s.onTransform = callbackOf(t.vm, methods, "transform", class)
	t.transformer = s

	if !goja.IsUndefined(inputStrategy) {
		t.input.strategy = strategyOf(t.vm, inputStrategy, 1, "WritableStream")
		t.input.direct = nil // the script has asked for a queue
	}
	t.output.strategy = strategyOf(t.vm, outputStrategy, 0, class)

	started := pending(t.vm)
	t.startAfter(started)
	if result := onStart.callOrThrow(controller); jsval.IsObject(result) {
		started.follow(futureOf(t.vm, result))
	} else {
		started.settle(nil)
	}
}

func (s *scriptTransformer) transform(chunk goja.Value) *future {
	vm := s.stream.vm
	if s.onTransform.fn == nil {
		return futureIfFailed(vm, try(vm, func() { s.stream.enqueue(chunk) }))
	}

	result, err := s.onTransform.callInBatch(chunk, s.controller)
	if native.Truthy(result) {
		return futureOf(vm, result)
	}
	return futureIfFailed(vm, err)
}

func (s *scriptTransformer) flush() *future                   { return s.onFlush.attempt(s.controller) }
func (s *scriptTransformer) cancel(reason goja.Value) *future { return s.onCancel.attempt(reason) }
