//go:build unix

package rollouts

import (
	"errors"
	"fmt"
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

// wait waits until the command has exited, and returns why it has failed, or nil. Meanwhile it sets c.wantsTerminal.
//
// It calls wait4 itself, because [exec.Cmd.Wait] does not report a stopped process. The terminal signals a whole
// group, so this misses only a program that makes its own, such as timeout. The test's time limit then ends it.
func (c *shellCommand) wait() error {
	// Wait finds no process any more, but still has to finish copying the output.
	defer func() { _ = c.cmd.Wait() }()

	for {
		var status syscall.WaitStatus
		_, err := syscall.Wait4(c.cmd.Process.Pid, &status, syscall.WUNTRACED, nil)

		switch {
		case errors.Is(err, syscall.EINTR): // try again
		case err != nil:
			return err
		case status.Signaled():
			return fmt.Errorf("signal: %s", status.Signal())
		case status.Exited() && status.ExitStatus() != 0:
			return fmt.Errorf("exit status %d", status.ExitStatus())
		case status.Exited():
			return nil
		case status.StopSignal() == syscall.SIGTTIN || status.StopSignal() == syscall.SIGTTOU:
			c.wantsTerminal.Store(true)
		}
	}
}

// stopProcessTree sends SIGTERM to the group of a process, and SIGKILL to what remains of it after [stopGrace].
func stopProcessTree(leader *os.Process) {
	group := -leader.Pid
	deadline := time.After(stopGrace)

	_ = syscall.Kill(group, syscall.SIGTERM)

	// A stopped process handles SIGTERM only after SIGCONT. Kill fails once the group is empty, and the signal 0 only
	// tests for that.
	for err := syscall.Kill(group, syscall.SIGCONT); err == nil; err = syscall.Kill(group, 0) {
		select {
		case <-time.After(50 * time.Millisecond):
		case <-deadline:
			_ = syscall.Kill(group, syscall.SIGKILL)
			return
		}
	}
}
