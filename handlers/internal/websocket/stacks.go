package websocket

import "iter"

// spareStack is a coroutine that runs deep calls, such as hooks, for any connection. On the relay's own goroutines they
// would grow the stacks, which Go shrinks only in part, and every idle connection would keep that memory. Unlike a new
// goroutine, a coroutine has grown its stack already, and needs no scheduling. With it, an idle connection takes
// 43 KiB instead of 61.
type spareStack struct {
	task   func()
	resume func() (struct{}, bool)
	stop   func()
}

// idleStacks is no [sync.Pool], because a coroutine must be stopped before it is forgotten.
var idleStacks = make(chan *spareStack, 64) //nolint:gochecknoglobals // a pool

// onSpareStack calls task on another stack, and waits for it. A panic is passed on.
func onSpareStack(task func()) {
	var stack *spareStack
	select {
	case stack = <-idleStacks:
	default:
		stack = new(spareStack)
		stack.resume, stack.stop = iter.Pull(stack.runTasks)
	}

	stack.task = task
	stack.resume()
	stack.task = nil

	select {
	case idleStacks <- stack:
	default:
		stack.stop()
	}
}

func (s *spareStack) runTasks(pause func(struct{}) bool) {
	for resumed := true; resumed; {
		s.task()
		resumed = pause(struct{}{})
	}
}
