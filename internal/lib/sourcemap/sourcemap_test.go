package sourcemap_test

import (
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/lib/sourcemap"
)

func TestVLQ(t *testing.T) {
	for _, n := range []int{0, 1, -1, 15, 16, -16, 1000, -100000, 1 << 24} {
		var b strings.Builder
		sourcemap.EncodeVLQ(&b, n)

		got, err := sourcemap.DecodeVLQ(b.String())
		if err != nil {
			t.Errorf("DecodeVLQ(%q), the encoding of %d: %v", b.String(), n, err)
			continue
		}
		if len(got) != 1 || got[0] != n {
			t.Errorf("DecodeVLQ(%q) = %v, want [%d]", b.String(), got, n)
		}
	}
}

// TestMap finds places again after a map was written into a script and read from it.
func TestMap(t *testing.T) {
	lines := [][]sourcemap.Segment{
		nil,
		{
			{Column: 2, SourceIndex: 1, SourceLine: 4, SourceColumn: 6},
			{Column: 9, SourceIndex: 0, SourceLine: 1, SourceColumn: 0},
		},
		{{SourceIndex: 1}},
	}

	m := &sourcemap.Map{Version: 3, Sources: []string{"a.ts", "b.ts"}}
	m.SetSegments(lines)
	code, read := sourcemap.SplitInline([]byte("one\n  two\nthree\n" + m.Comment()))
	if read == nil || string(code) != "one\n  two\nthree\n" {
		t.Fatalf("SplitInline = %q, %v, want the three lines of code and a map", code, read)
	}

	switch file, line, column, ok := read.Find(2, 5); {
	case !ok:
		t.Error("Find(2, 5) found no source, want b.ts:5:7")
	case file != "b.ts":
		t.Errorf("Find(2, 5) gave the file %q, want b.ts", file)
	case line != 5 || column != 7:
		t.Errorf("Find(2, 5) gave the position %d:%d, want 5:7", line, column)
	}

	if _, _, _, ok := read.Find(1, 1); ok {
		t.Error("Find(1, 1) found a source, want none for a line without segments")
	}
}
