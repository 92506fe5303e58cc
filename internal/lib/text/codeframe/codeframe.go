// Package codeframe shows a place in a text with the lines around it, for people at a terminal.
package codeframe

import (
	"fmt"
	"io"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// Style is how a frame looks.
type Style struct {
	// Color is whether the output shows colors.
	Color bool
	// Width is how many columns the output has; 0 means any number.
	Width int
}

// The colors of a terminal.
const (
	Red    = "31"
	Green  = "32"
	Yellow = "33"
	Gray   = "90"
)

// Paint colors a text.
func (s Style) Paint(color, text string) string {
	if !s.Color {
		return text
	}
	return "\x1b[" + color + "m" + text + "\x1b[0m"
}

// contextLines is how many lines are shown before and after the marked one.
const contextLines = 1

// WriteExcerpt prints a line of a text with its context, and marks a column of it. line is 1-based, and column is a
// 1-based byte offset, or 0 to mark none.
func (s Style) WriteExcerpt(w io.Writer, text []byte, line, column int) {
	lines := strings.Split(string(text), "\n")
	if line < 1 || line > len(lines) {
		return
	}

	// The caret goes after the width of the text before the column.
	markedLine := lines[line-1]
	beforeColumn := markedLine[:min(max(column-1, 0), len(markedLine))]
	caretColumn, _ := printableLine(beforeColumn)
	lastShownLine := lastContextLine(lines, line)

	// If the marked column does not fit, scroll sideways so that it is in the middle.
	digits := len(fmt.Sprint(lastShownLine))
	codeWidth := max(1, s.Width-digits-len("  >  | "))
	start := 0 // the first column that is shown
	if s.Width > 0 && caretColumn >= codeWidth {
		start = caretColumn - codeWidth/2
	}

	for n := max(line-contextLines, 1); n <= lastShownLine; n++ {
		_, code := printableLine(lines[n-1])
		code = s.clip(code, start, codeWidth)
		if n != line {
			fmt.Fprintln(w, s.Paint(Gray, strings.TrimRight(fmt.Sprintf("    %*d | %s", digits, n, code), " ")))
			continue
		}
		fmt.Fprintf(w, "  %s %*d | %s\n", s.Paint(Red, ">"), digits, n, code)
		if column > 0 {
			fmt.Fprintf(w, "    %*s | %s%s\n", digits, "", strings.Repeat(" ", caretColumn-start), s.Paint(Red, "^"))
		}
	}
}

// lastContextLine returns the number of the last line to show after the marked one. If the text ends with a line break,
// the empty line after that is left out.
func lastContextLine(lines []string, marked int) int {
	last := min(marked+contextLines, len(lines))
	if last > marked && last == len(lines) && lines[last-1] == "" {
		return last - 1
	}
	return last
}

// clip returns the part of a line that begins at the column start and fits into width.
func (s Style) clip(line string, start, width int) string {
	runes := []rune(line)
	runes = runes[min(start, len(runes)):]
	if s.Width > 0 && len(runes) > width {
		runes = append(runes[:width-1:width-1], '…')
	}
	return string(runes)
}

// printableLine returns the width of a line in columns, and the line without tabs and control characters.
func printableLine(line string) (columns int, printable string) {
	printable = text.PrintableLine(strings.ReplaceAll(strings.TrimSuffix(line, "\r"), "\t", "  "))
	return len([]rune(printable)), printable
}
