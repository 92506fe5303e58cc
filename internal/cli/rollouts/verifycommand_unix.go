//go:build unix

package rollouts

import (
	"os"
	"os/exec"
	"syscall"
	"time"
)

// newShell returns the command for a line. It gets its own process group, so that a signal can reach its children.
func newShell(line string) *exec.Cmd {
	cmd := exec.Command("sh", "-c", line) //nolint:noctx // stopProcessTree ends it, after the canary is aborted
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	return cmd
}

// stopProcessTree sends SIGTERM to the group of a process, and SIGKILL to what remains of it after [stopGrace].
func stopProcessTree(leader *os.Process) {
	group := -leader.Pid
	deadline := time.After(stopGrace)

	// Kill fails once the group is empty. The signal 0 only tests for that.
	for err := syscall.Kill(group, syscall.SIGTERM); err == nil; err = syscall.Kill(group, 0) {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			_ = syscall.Kill(group, syscall.SIGKILL)
			return
		}
	}
}
