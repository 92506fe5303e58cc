package harness

import (
	"context"
	"os"
	"os/exec"
)

// Process is one run of a command.
type Process struct {
	cmd    *exec.Cmd
	exited chan struct{} // closed after err has been set
	err    error
	leaks  *leakProbe // nil unless the process is a Caddy that the test binary runs
}

// Run starts a command that appends what it says to a file, and ends with the test binary at the
// latest.
func Run(cmd *exec.Cmd, log string) (*Process, error) {
	f, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, err
	}
	defer func() { _ = f.Close() }()

	cmd.Stdout, cmd.Stderr = f, f
	cmd.SysProcAttr = processAttributes()
	if err := cmd.Start(); err != nil {
		return nil, err
	}

	p := &Process{cmd: cmd, exited: make(chan struct{})}
	go func() {
		p.err = cmd.Wait()
		close(p.exited)
	}()
	return p, nil
}

// Signal sends a signal to the process.
func (p *Process) Signal(signal os.Signal) error { return p.cmd.Process.Signal(signal) }

// wait tells whether the process has ended before ctx was done.
func (p *Process) wait(ctx context.Context) bool {
	select {
	case <-p.exited:
		return true
	case <-ctx.Done():
		return false
	}
}

func (p *Process) ended() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

// Kill ends the process group and waits for the process.
func (p *Process) Kill() {
	killGroup(p.cmd.Process.Pid)
	<-p.exited

	if p.leaks != nil {
		p.leaks.close()
	}
}
