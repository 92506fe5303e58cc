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
// call are limited separately, in builtin_*.go: sizes are bounded, and native functions check
// for an interrupt as they traverse an array or consume an iterator. Package jsjson replaces goja's JSON.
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
// when a regular expression match exceeds a limit; builtin_regex_limit.go stops the script instead. The parsers are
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
// A file's name begins with its subject:
//
//   - engine: the [Engine] and its options
//   - compile: building and caching programs
//   - pool: lending VMs to routes
//   - vm: creating a [VM] and loading a program
//   - run: one call and its event loop
//   - limits: the limits of CPU time and memory
//   - builtin: the built-ins that are limited, replaced or added
//   - value: JavaScript values that are backed by Go data
//   - errors: failures and their source positions
//   - json: the connection to package jsjson
//   - console: the console, which formats values with package inspect
//
// Some behaviors are harder to find by name:
//
//   - what happens to timers, fetches and bodies that a hook leaves unfinished: run_leftover.go
//   - which function of a module counts as a hook: vm_hooks.go
//   - the warning for a secret that top-level code looks for in process.env: vm_env.go
//   - the fixed clock and random numbers of a rehearsal: vm_replay.go
//   - discarding a VM after a secret changes: host/secret/reads.go, through [ReuseWhile]
//   - fetch, dgate/state, dgate/storage and the other APIs of scripts: package host
package js
