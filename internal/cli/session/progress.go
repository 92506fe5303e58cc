package session

import (
	"fmt"
	"io"
	"strings"
	"sync"
	"time"
)

// redrawInterval is how often a status line is updated.
const redrawInterval = 200 * time.Millisecond

// StatusLine shows progress and elapsed time on the last line of a terminal. It must be cleared before anything else is
// printed. A nil StatusLine shows nothing.
type StatusLine struct {
	out io.Writer

	mu    sync.Mutex
	began time.Time
	text  string
	width int         // the length of the text on the screen
	timer *time.Timer // nil while the line is cleared
}

// StatusLine returns nil unless standard error is a terminal. With --verbose, the requests show the progress.
func (s *Session) StatusLine() *StatusLine {
	if s.Flags.Verbose || !IsTerminal(s.Stderr) {
		return nil
	}
	return &StatusLine{out: s.Stderr}
}

// Set changes the text. It is cheap enough to call for each resource.
func (l *StatusLine) Set(format string, args ...any) {
	if l == nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	l.text = fmt.Sprintf(format, args...)
	if l.timer == nil {
		l.began = time.Now()
		l.timer = time.AfterFunc(redrawInterval, l.redraw)
		l.draw()
	}
}

func (l *StatusLine) redraw() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.draw()
		l.timer.Reset(redrawInterval)
	}
}

// draw overwrites the line, padded with spaces, because not every terminal understands escape sequences. The caller
// holds l.mu.
func (l *StatusLine) draw() {
	line := l.text
	if elapsed := time.Since(l.began).Truncate(time.Second); elapsed > 0 {
		line += " (" + elapsed.String() + ")"
	}
	fmt.Fprintf(l.out, "\r%-*s", l.width, line)
	l.width = max(l.width, len(line))
}

// Clear erases the line until the next call of Set.
func (l *StatusLine) Clear() {
	if l == nil {
		return
	}

	l.mu.Lock()
	defer l.mu.Unlock()
	if l.timer != nil {
		l.timer.Stop()
		fmt.Fprintf(l.out, "\r%s\r", strings.Repeat(" ", l.width))
		l.timer = nil
		l.width = 0
	}
}
