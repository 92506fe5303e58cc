// Package js is the script engine. It bundles TypeScript and JavaScript modules into one program, pools the virtual
// machines that have loaded it, and calls its functions under resource limits.
//
// [Engine.Compile] builds a program with package compiler and runs its top level once. [Engine.NewPool] creates a pool
// that provides a [VM] for each call. [VM.Start] runs a hook on the caller's goroutine until it settles or has to wait;
// [Run.Resume] and [Run.Wait] continue it; [Run.End] cancels any remaining work (run_leftover.go). A script has no
// goroutine of its own, except for asynchronous Go work that it has started. The comment of [VM] explains when a VM
// is created, reused and discarded.
//
// # Limits
//
// Each [Engine] has one watchdog, which stops when no script is running. It interrupts a script that exceeds its CPU
// limit, heap limit or timeout, or whose context is canceled.
//
// goja checks for interrupts only between instructions. Built-ins that could run or allocate without bound in a single
// call are limited separately, by package builtin. Package jsjson replaces goja's JSON.
//
// Overload is not a script's fault: calls queue for VMs (pool.go, pool_share.go) and for memory for large bodies
// (limits_bodies.go), and fail with kind Busy if that takes too long.
//
// The heap is sampled every 5 ms, and limits_heap_growth.go estimates each call's share of it. goja concatenates
// strings lazily, so the results of + and of template literals are also checked against the limit. The garbage of an
// interrupted script is collected when its VM is discarded.
//
// The limits assume that scripts are trusted but buggy. They do not stop these deliberate constructions:
//
//   - an array method called on an array without a prototype, or under a computed name on an object with a length
//     of billions
//   - a regular expression whose exec the script has replaced, or whose [Symbol.replace] it calls directly
//   - a single match, which runs until its own 200 ms limit regardless of the script's
//   - a proxy that is one of its own traps
//   - an array-like object that borrows the array iterator
//   - replace or split called on an object
//
// Comparing a BigInt with a string of millions of digits takes as long as converting it. Spreading a string of sixteen
// million characters into an object takes many seconds.
//
// # Pitfalls
//
// Both goja.Parse and esbuild would open the file that a sourceMappingURL comment names; neither is allowed to. goja's
// job queue is lost when an interrupt or a stack overflow unwinds an async function. goja throws a catchable RangeError
// when a regular expression match exceeds a limit; package builtin stops the script instead. The parsers are
// recursive and some take quadratic time, so [compiler.CheckSizeAndNesting] checks a source before it is parsed. A
// native function costs 0.75 KiB per VM, so globals are created on first use.
//
// # What this package does not do
//
// It knows nothing of HTTP, hook semantics, resources or the gateway. Hooks are names in [Options], and everything a
// script can reach beyond the language, console, timers and process comes from the [Module] and [Global] values that
// the caller supplies. It reads no files, opens no connections, and does not check types: TypeScript is transpiled.
//
// # Source files
//
// A file's name begins with its subject. Programs and VMs:
//
//   - engine: the [Engine] and its options
//   - compile: building programs; compile_cache: how long they are cached; compile_lint: warnings about their code
//   - pool: lending VMs, waiting for one, and discarding idle ones; pool_share: how many VMs a route may borrow
//   - pool_evict: who gives way when a request waits for a VM or for memory. Those who can are background tasks
//     (pool_background), and calls (pool_overdue) or their borrowers (pool_kept) that have waited beyond the timeout
//   - pool_parked: calls that hold no loan
//   - pool_memory: creating and freeing VMs while the node is short of memory
//   - vm: when a [VM] is reused; vm_load: running top-level code, and its CPU limit
//   - vm_hooks: which function of a module counts as a hook; vm_hooks_misspelled: the warning for a typo in its name
//   - vm_globals: the engine's own globals, such as process and queueMicrotask
//   - vm_env: the error for a secret that top-level code looks for in process.env
//   - vm_replay: the fixed clock and random numbers of a rehearsal
//
// One call:
//
//   - run: starting, resuming and ending it; run_loop: its event loop; run_park: keeping it open for an event
//   - run_timers: setTimeout, setInterval and setImmediate, and how many may be pending
//   - run_async: promises for Go work, and how many may be pending; run_async_context: the basis of AsyncLocalStorage
//   - run_jobs: Go code that takes turns with promise reactions; run_flush: one flush for what a batch of jobs writes
//   - run_finish: how a job waits for its timers
//   - run_leftover: what happens to timers, fetches and bodies that a hook leaves unfinished
//   - errors: the kinds of failure; errors_failure: which ones make a VM unusable; errors_position: stacks and
//     positions; errors_properties: what other VMs can see of a thrown object
//   - console: the methods of console, and how much a call may log; console_inspect: formatting, with package inspect
//
// Limits:
//
//   - limits: the defaults for CPU time, timeout, heap, VMs, body size and stack
//   - limits_allowance: raising a call's limits for large bodies and streams
//   - limits_bodies: the memory that all calls share for bodies, and how long a call waits for it;
//     limits_bodies_evict: who gives way to such a call
//   - limits_clock: a call's timeout; run_waits: what the call waits for, which may pause it
//   - limits_watchdog: interrupting scripts; limits_watchdog_slot: its state for one VM
//   - limits_interrupt: stopping a script within a native function
//   - limits_cpu: estimating a script's CPU time
//   - limits_heap: measuring the heap; limits_heap_growth: which call is charged for its growth
//   - limits_node: stopping calls before the node runs out of memory
//   - json: the connection to package jsjson; json_limits: how much JSON work is exempt from the CPU limit
//
// Values:
//
//   - builtin: the connection to package builtin
//   - value_*: JavaScript values that are backed by Go data
//
// Package host has fetch, dgate/state, dgate/storage and the other APIs of scripts. host/secret/reads.go discards a VM
// after a secret changes, through [ReuseWhile].
package js
