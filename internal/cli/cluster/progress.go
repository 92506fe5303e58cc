package cluster

import (
	"fmt"
	"io"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// byteCounter counts the bytes of a backup or a restore, and shows them on the status line.
type byteCounter struct {
	*session.StatusLine
	label  string
	stderr io.Writer
	total  int64
}

// newByteCounter returns a counter that shows the bytes so far on a terminal, and the total on any output.
func (s *commands) newByteCounter(label string) *byteCounter {
	c := &byteCounter{StatusLine: s.StatusLine(), label: label, stderr: s.Stderr}
	c.Set("%s", label)
	return c
}

// Write implements [io.Writer].
func (c *byteCounter) Write(p []byte) (int, error) {
	c.total += int64(len(p))
	c.Set("%s: %s", c.label, display.Size(c.total))
	return len(p), nil
}

// printTotal replaces the status line with the total, followed by suffix.
func (c *byteCounter) printTotal(suffix string) {
	c.Clear()
	fmt.Fprintf(c.stderr, "%s: %s%s\n", c.label, display.Size(c.total), suffix)
}
