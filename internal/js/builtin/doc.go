// Package builtin limits, corrects and completes the built-in objects of JavaScript, such as String and RegExp.
//
// goja checks for interrupts only between instructions, so a single call of a built-in could run or allocate without
// bound. This package bounds sizes, and makes native functions check for an interrupt as they traverse an array or
// consume an iterator. The comment of package js lists what these limits do not stop.
//
// Each VM of package js has a [Realm], which reaches that VM only through [Host]. Most tests need a VM, so they are in
// package js, in the files builtin_*_test.go.
//
// # Source files
//
//   - realm: the [Realm] and its [Host]; globals: the globals that replace goja's
//   - lazy: installing a limit when its method is first used; json: fast paths for lazily parsed JSON
//   - limits: the list of the methods that are limited; checks: the maximum lengths of strings and arrays
//   - strings, arrays, buffers, bigint: the size checks for each type
//   - calls: the checks of call, apply and bind
//   - interrupt: stopping loops within built-ins; iterators: those that consume an iterator
//   - regex: wrapping exec; regex_limit: the time limit of a match
//   - regex_direct: fast replace and split; regex_shared: patterns that a program's VMs share
//   - regex_translated: patterns with syntax that goja lacks, which package regex translates
//   - date, date_parse, date_utc, intl, weakref: Date, Date.parse, Intl and WeakRef
//   - polyfill: loading the built-ins that are written in JavaScript
package builtin
