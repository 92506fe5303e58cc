package compiler

import (
	"encoding/json"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

// fixSourceMap prepares esbuild's map for goja: it renames the sources and shifts the columns. Source map columns are
// 0-based, but goja looks up 1-based columns and returns the mapped column unchanged. So both generated and original
// columns must be incremented to match what an editor shows.
func fixSourceMap(data []byte, rename func(string) string) ([]byte, error) {
	var m sourcemap.Map
	if err := json.Unmarshal(data, &m); err != nil {
		return nil, fmt.Errorf("js: read source map: %w", err)
	}

	for i, s := range m.Sources {
		m.Sources[i] = rename(s)
	}
	m.Names = []string{}

	var err error
	if m.Mappings, err = shiftColumns(dropRepeats(m.Mappings)); err != nil {
		return nil, err
	}
	return json.Marshal(m)
}

// dropRepeats shortens the mappings of a source map. At the end of each line, it removes the segments that repeat the
// source position of the segment before them. This saves memory, because goja keeps 24 bytes per segment. Repeats are
// common: the source map of a bundled npm package has one position per line, which esbuild copies to every token.
func dropRepeats(mappings string) string {
	lines := strings.Split(mappings, ";")
	for i, line := range lines {
		lines[i] = trimRepeats(line)
	}
	return strings.Join(lines, ";")
}

// trimRepeats is [dropRepeats] for one line. A repeat is one number, the generated column, followed by "AAA": three
// zero deltas for the source, line and column.
func trimRepeats(line string) string {
	for {
		lastComma := strings.LastIndexByte(line, ',')
		column, hasZeroDeltas := strings.CutSuffix(line[lastComma+1:], "AAA")
		if lastComma < 0 || !hasZeroDeltas || len(strings.TrimLeft(column, sourcemap.ContinuationDigits)) != 1 {
			return line
		}
		line = line[:lastComma]
	}
}

// shiftColumns adds one to all generated and original columns in the mappings of a source map, whose lines are
// separated by semicolons and whose segments by commas. Each column is stored relative to the previous one, so only the
// first in a sequence must change. Generated columns start a new sequence on each line, whereas original columns form
// one sequence for the whole map.
func shiftColumns(mappings string) (string, error) {
	var b strings.Builder
	b.Grow(len(mappings) + len(mappings)/8)
	originalShifted := false

	for i, line := range strings.Split(mappings, ";") {
		if i > 0 {
			b.WriteByte(';')
		}

		var err error
		if originalShifted, err = shiftLine(&b, line, originalShifted); err != nil {
			return "", err
		}
	}
	return b.String(), nil
}

// shiftLine writes one line of mappings to b, with its first generated column incremented. Unless originalShifted is
// true already, it also increments the first original column. It returns whether that has been done by now.
func shiftLine(b *strings.Builder, line string, originalShifted bool) (bool, error) {
	const generatedColumn, originalColumn = 0, 3 // fields of a segment

	// Decode only the segments that must change, and copy the rest of the line.
	generatedShifted := false
	for line != "" && (!generatedShifted || !originalShifted) {
		segment, rest, more := strings.Cut(line, ",")
		fields, err := sourcemap.DecodeVLQ(segment)
		if err != nil {
			return false, err
		}

		if !generatedShifted {
			fields[generatedColumn]++
			generatedShifted = true
		}
		if !originalShifted && len(fields) > originalColumn {
			fields[originalColumn]++
			originalShifted = true
		}

		for _, f := range fields {
			sourcemap.EncodeVLQ(b, f)
		}
		if more {
			b.WriteByte(',')
		}
		line = rest
	}
	b.WriteString(line)
	return originalShifted, nil
}
