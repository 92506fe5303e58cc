package rollouts

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"strconv"
	"syscall"
)

// newShell returns the command for a line. It passes the line as it is, because cmd has its own rules for quotes.
func newShell(line string) *exec.Cmd {
	cmd := exec.Command("cmd") //nolint:noctx // stopProcessTree ends it, after the canary is aborted
	cmd.SysProcAttr = &syscall.SysProcAttr{CmdLine: `cmd /S /C "` + line + `"`}
	return cmd
}

// wait waits until the command has exited, and returns why it has failed, or nil.
func (c *shellCommand) wait() error {
	if err := c.cmd.Wait(); !errors.Is(err, exec.ErrWaitDelay) {
		return err
	}
	return nil
}

// stopProcessTree kills a process and its descendants.
func stopProcessTree(root *os.Process) {
	ctx, cancel := context.WithTimeout(context.Background(), stopGrace)
	defer cancel()

	if err := exec.CommandContext(ctx, "taskkill", "/T", "/F", "/PID", strconv.Itoa(root.Pid)).Run(); err != nil {
		_ = root.Kill() // it fails only if the process has ended
	}
}
