package stream

import (
	"math"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// state is that of a readable or writable stream, as in the Streams standard.
type state uint8

const (
	open     state = iota
	erroring       // a writable stream has failed, but its sink is still busy
	errored
	closed
)

// entry is a queued chunk.
type entry struct {
	chunk   goja.Value
	size    float64
	written *future // nil in a readable stream
}

// shift removes and returns the first element of a queue, in constant time.
func shift[T any](queue *[]T) T {
	elements := *queue
	first := elements[0]
	clear(elements[:1]) // so that it can be collected

	if len(elements) == 1 {
		*queue = elements[:0] // most queues never hold more, and so allocate only once
	} else {
		*queue = elements[1:]
	}
	return first
}

// strategy is a queuing strategy.
type strategy struct {
	highWaterMark float64
	size          callback
}

// strategyOf reads a script's strategy, which may be missing. class is for error messages.
func strategyOf(vm *js.VM, v goja.Value, defaultMark float64, class string) strategy {
	s := strategy{highWaterMark: defaultMark, size: callbackOf(vm, v, "size", class)}
	mark := property(vm, v, "highWaterMark")
	if goja.IsUndefined(mark) {
		return s
	}

	s.highWaterMark = mark.ToFloat()
	if s.highWaterMark < 0 || math.IsNaN(s.highWaterMark) {
		vm.Throw(&js.RangeError{Message: "highWaterMark is " + mark.String() + ", expected a non-negative number"})
	}
	return s
}

// sizeOf returns the size of a chunk. It may run script code, which can change the stream.
func (s strategy) sizeOf(chunk goja.Value) (size float64, err goja.Value) {
	if s.size.fn == nil {
		return 1, nil
	}

	vm := s.size.vm
	err = try(vm, func() {
		number := s.size.callOrThrow(chunk).ToNumber()
		size = number.ToFloat()
		if size < 0 || math.IsNaN(size) || math.IsInf(size, 1) {
			message := "the size of a chunk is " + number.String() + ", expected a non-negative number"
			vm.Throw(&js.RangeError{Message: message})
		}
	})
	return size, err
}

// desiredSize returns the property of that name for a stream with so much room in its queue.
func desiredSize(vm *js.VM, s state, room float64) goja.Value {
	switch s {
	case open:
		return vm.Runtime().ToValue(room)
	case closed:
		return vm.Runtime().ToValue(0)
	default:
		return goja.Null()
	}
}
