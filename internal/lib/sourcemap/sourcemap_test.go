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
		if got, err := sourcemap.DecodeVLQ(b.String()); err != nil || len(got) != 1 || got[0] != n {
			t.Errorf("%d became %v, %v", n, got, err)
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
		t.Fatalf("got %q, %v", code, read)
	}
	if file, line, column, ok := read.Find(2, 5); !ok || file != "b.ts" || line != 5 || column != 7 {
		t.Errorf("got %s:%d:%d, %v", file, line, column, ok)
	}
	if _, _, _, ok := read.Find(1, 1); ok {
		t.Error("a place without a source has one")
	}
}
