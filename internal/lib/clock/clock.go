// Package clock provides the time that scripts see, and by which tokens, keys, caches and rate limits expire. It is the
// machine's time, unless a test of a module has set it.
package clock

import (
	"sync/atomic"
	"time"
)

// ahead is how far the clock is ahead of that of the machine, in nanoseconds.
var ahead atomic.Int64 //nolint:gochecknoglobals // a process has one time

// Now returns the current time of the clock.
func Now() time.Time { return time.Now().Add(Ahead()) }

// Ahead returns how far the clock is ahead of the machine's.
func Ahead() time.Duration { return time.Duration(ahead.Load()) }

// Set sets the clock for the whole process. It keeps running from that time.
func Set(now time.Time) {
	ahead.Store(int64(time.Until(now)))
	adjustAlarms()
}

// Reset returns the clock to the machine's time.
func Reset() { ahead.Store(0) }
