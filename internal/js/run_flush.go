package js

// DeferFlush lets the jobs of a batch share one flush of what they write. flush is called once: when the batch ends,
// before [VM.RunBlocking] blocks, or by [FlushOutput]. It replaces an earlier function, and may be nil.
func DeferFlush(vm *VM, flush func()) { vm.loop.deferredFlush = flush }

// FlushOutput calls the function from [DeferFlush], if there is one. A job must call it before it runs script code,
// which may compute for a long time.
func FlushOutput(vm *VM) {
	if vm.loop.deferredFlush != nil {
		vm.RunBlocking(func() {}) // which flushes first
	}
}

// runDeferredFlush may block, so the script's CPU time must not be counting.
func (l *loop) runDeferredFlush() {
	if flush := l.deferredFlush; flush != nil {
		l.deferredFlush = nil
		flush()
	}
}
