package caddymodule

import "runtime"

// Go records a stack for the heap profile once in every 512 KiB that are allocated. Scripts allocate so much that this
// takes up to 2% of their time. The rate must be set early, because a profile assumes that it has never changed.
func init() {
	const goDefault = 512 << 10
	if runtime.MemProfileRate == goDefault { // GODEBUG=memprofilerate has not chosen another
		runtime.MemProfileRate = 4 << 20
	}
}
