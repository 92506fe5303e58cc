package sourcemap

import "unicode/utf16"

// Column returns the 1-based column of a byte offset in a line. Source maps and editors count UTF-16 code units.
func Column(line string, offset int) int {
	before := line[:min(offset, len(line))]
	return len(utf16.Encode([]rune(before))) + 1
}
