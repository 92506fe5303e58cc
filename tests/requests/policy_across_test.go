package requests

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// grid shows which pairs of things hold together: whoever reads the log of a test with -v sees it.
type grid struct {
	corner  string
	columns []string
	rows    []string
	reasons []string // why pairs cannot be
	cells   map[[2]string]string
}

func newGrid(corner string, columns ...string) *grid {
	return &grid{corner: corner, columns: columns, cells: map[[2]string]string{}}
}

// try has a pair tested, or notes the reason why there is none.
func (g *grid) try(t *testing.T, row, column, except string, test func(t *testing.T)) {
	t.Helper()
	if !slices.Contains(g.rows, row) {
		g.rows = append(g.rows, row)
	}

	at := [2]string{row, column}
	if except != "" {
		g.cells[at] = "-"
		g.limit(row, column, except)
		return
	}

	g.cells[at] = "FAILS"
	if t.Run(row+"/"+column, test) {
		g.cells[at] = "holds"
	}
}

// limit notes what a pair cannot do.
func (g *grid) limit(row, column, reason string) {
	i := slices.Index(g.reasons, reason)
	if i < 0 {
		i = len(g.reasons)
		g.reasons = append(g.reasons, reason)
	}
	g.cells[[2]string{row, column}] += fmt.Sprintf(" (%d)", i+1)
}

func (g *grid) String() string {
	var b strings.Builder
	line := func(name string, cell func(column string) string) {
		fmt.Fprintf(&b, "\n%-12s", name)
		for _, column := range g.columns {
			fmt.Fprintf(&b, " %-*s", max(len(column), 9), cell(column))
		}
	}

	line(g.corner, func(column string) string { return column })
	for _, row := range g.rows {
		line(row, func(column string) string { return g.cells[[2]string{row, column}] })
	}
	for i, reason := range g.reasons {
		fmt.Fprintf(&b, "\n(%d) %s", i+1, reason)
	}

	return b.String()
}
