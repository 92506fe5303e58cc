//go:build !unix && !windows

package js

import (
	"runtime"
	"time"
)

// cpuTime approximates the process's CPU time, which is unavailable on this platform, by assuming that it uses all
// processors.
func cpuTime() time.Duration { return time.Since(epoch) * time.Duration(runtime.GOMAXPROCS(0)) }
