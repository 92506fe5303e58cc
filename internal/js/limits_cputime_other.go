//go:build !unix && !windows

package js

import (
	"runtime"
	"time"
)

// cpuTime estimates the CPU time of the process, because this platform does not report it. The estimate assumes that
// the process keeps all processors busy.
func cpuTime() time.Duration { return time.Since(epoch) * time.Duration(runtime.GOMAXPROCS(0)) }
