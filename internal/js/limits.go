package js

import (
	"cmp"
	"time"
)

// Limits bound a script. A zero field means its default.
type Limits struct {
	// CPU is how long a script may run without waiting. It excludes Go work that the script waits for, time in
	// VM.RunOutsideCPULimit, and time during which the script is not scheduled. It is measured in steps of 5 ms. The
	// top level of a program always gets at least one second. One regular expression match may take at most 200 ms of
	// wall time, regardless of this limit. Default: 100 ms.
	CPU time.Duration
	// Timeout is how long one call may take, apart from waiting for its own client or service; see [Wait] and
	// [VM.RestartTimeLimits]. Default: 30 s.
	Timeout time.Duration
	// Heap is how far one call may make the heap grow, in bytes. It is also the budget for the large bodies that
	// all calls buffer together; see [Bodies]. Default: 256 MiB.
	Heap uint64
	// VMs is the maximum number of virtual machines that one route may borrow from a pool at a time. The limit for all
	// routes together is four times this number; see [Pool.GetFor]. Default: 1024.
	VMs int
	// Body is the most bytes of a body that a script may buffer. Host modules enforce it. Default: 10 MiB.
	Body int64
	// Stack is the maximum call depth. Default: 1000.
	Stack int
}

// The defaults of Limits.
const (
	DefaultCPU     = 100 * time.Millisecond
	DefaultTimeout = 30 * time.Second
	DefaultHeap    = 256 << 20
	DefaultVMs     = 1024
	DefaultBody    = 10 << 20
	DefaultStack   = 1000
)

// withDefaults returns l with zero and negative fields replaced.
func (l Limits) withDefaults() Limits {
	return Limits{
		CPU:     cmp.Or(max(l.CPU, 0), DefaultCPU),
		Timeout: cmp.Or(max(l.Timeout, 0), DefaultTimeout),
		Heap:    cmp.Or(l.Heap, DefaultHeap),
		VMs:     cmp.Or(max(l.VMs, 0), DefaultVMs),
		Body:    cmp.Or(max(l.Body, 0), DefaultBody),
		Stack:   cmp.Or(max(l.Stack, 0), DefaultStack),
	}
}
