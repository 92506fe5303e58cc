package cli

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// redrawInterval is how often a status line is updated.
const redrawInterval = 200 * time.Millisecond

// statusLine shows progress and elapsed time on the last line of a terminal. It must be cleared before anything
// else is printed. A nil statusLine shows nothing.
type statusLine struct {
	to io.Writer

	mu    sync.Mutex
	began time.Time
	text  string
	width int         // of what is on the screen
	timer *time.Timer // nil while the line is cleared
}

// statusLine returns nil unless standard error is a terminal. With --verbose, the requests show the progress.
func (s *session) statusLine() *statusLine {
	if s.flags.verbose || !isTerminal(s.stderr) {
		return nil
	}
	return &statusLine{to: s.stderr}
}

// set changes the text. It is cheap enough to call for each resource.
func (l *statusLine) set(format string, args ...any) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Sprintf(format, args...)
	if l.timer == nil {
		l.began, l.timer = time.Now(), time.AfterFunc(redrawInterval, l.redraw)
		l.draw()
	}
}

func (l *statusLine) redraw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.draw()
		l.timer.Reset(redrawInterval)
	}
}

// draw uses no escape sequences, which not every terminal understands.
func (l *statusLine) draw() {
	line := l.text
	if elapsed := time.Since(l.began).Truncate(time.Second); elapsed > 0 {
		line += " (" + elapsed.String() + ")"
	}
	fmt.Fprintf(l.to, "\r%-*s", l.width, line)
	l.width = max(l.width, len(line))
}

// clear erases the line until the next call of set.
func (l *statusLine) clear() {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
		fmt.Fprintf(l.to, "\r%s\r", strings.Repeat(" ", l.width))
		l.timer, l.width = nil, 0
	}
}

// counter counts the bytes of a backup or a restore.
type counter struct {
	*statusLine
	what   string
	stderr io.Writer
	total  int64
}

// progress returns a counter that shows the bytes so far on a terminal, and the total anywhere.
func (s *session) progress(what string) *counter {
	c := &counter{statusLine: s.statusLine(), what: what, stderr: s.stderr}
	c.set("%s", what)
	return c
}

// Write implements [io.Writer].
func (c *counter) Write(p []byte) (int, error) {
	c.total += int64(len(p))
	c.set("%s: %s", c.what, size(c.total))
	return len(p), nil
}

func (c *counter) end(text string) {
	c.clear()
	fmt.Fprintf(c.stderr, "%s: %s%s\n", c.what, size(c.total), text)
}
