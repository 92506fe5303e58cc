// Package clock is the time that scripts see, and by which tokens, keys, caches and rate limits expire. It is that
// of the machine, unless a test of a module has set it.
package clock

import (
	"sync/atomic"
	"time"
)

// ahead is how far the clock is ahead of that of the machine, in nanoseconds.
var ahead atomic.Int64 //nolint:gochecknoglobals // a process has one time

// Now is the time.
func Now() time.Time { return time.Now().Add(Ahead()) }

// Ahead is how far the clock is ahead of that of the machine.
func Ahead() time.Duration { return time.Duration(ahead.Load()) }

// Set sets the clock for the whole process. It goes on from there.
func Set(now time.Time) { ahead.Store(int64(time.Until(now))) }

// Reset makes it that of the machine again.
func Reset() { ahead.Store(0) }
