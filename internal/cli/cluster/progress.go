package cluster

import (
	"fmt"
	"io"

	"github.com/dgate-io/caddy-dgate/internal/cli/display"
	"github.com/dgate-io/caddy-dgate/internal/cli/session"
)

// counter counts the bytes of a backup or a restore.
type counter struct {
	*session.StatusLine
	what   string
	stderr io.Writer
	total  int64
}

// progress returns a counter that shows the bytes so far on a terminal, and the total anywhere.
func (s *commands) progress(what string) *counter {
	c := &counter{StatusLine: s.StatusLine(), what: what, stderr: s.Stderr}
	c.Set("%s", what)
	return c
}

// Write implements [io.Writer].
func (c *counter) Write(p []byte) (int, error) {
	c.total += int64(len(p))
	c.Set("%s: %s", c.what, display.Size(c.total))
	return len(p), nil
}

func (c *counter) end(text string) {
	c.Clear()
	fmt.Fprintf(c.stderr, "%s: %s%s\n", c.what, display.Size(c.total), text)
}
