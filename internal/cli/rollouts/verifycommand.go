package rollouts

import (
	"io"
	"os/exec"
	"sync/atomic"
	"time"
)

// stopGrace is how long a command may take to end after it has been asked to.
const stopGrace = 10 * time.Second

// shellCommand is a command line that the system's shell is running.
type shellCommand struct {
	cmd    *exec.Cmd
	exited chan struct{}
	err    error // why it has failed, or nil; set before exited is closed

	// wantsTerminal is set if the system has stopped the command, because it has used the terminal from the background.
	wantsTerminal atomic.Bool
}

// startShellCommand starts a command line without input, and sends both of its outputs to output.
func startShellCommand(line string, env []string, output io.Writer) (*shellCommand, error) {
	cmd := newShell(line)
	cmd.Env = env
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.WaitDelay = time.Second // a browser that it has started may keep the pipes open
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	c := &shellCommand{cmd: cmd, exited: make(chan struct{})}
	go func() {
		defer close(c.exited)
		c.err = c.wait()
	}()
	return c, nil
}

func (c *shellCommand) hasExited() bool {
	select {
	case <-c.exited:
		return true
	default:
		return false
	}
}

// stop ends the command and the processes that it has started, unless it has exited.
func (c *shellCommand) stop() {
	if !c.hasExited() {
		stopProcessTree(c.cmd.Process)
		<-c.exited
	}
}
