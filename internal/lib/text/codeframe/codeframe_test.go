package codeframe_test

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/lib/text/codeframe"
)

func TestFrames(t *testing.T) {
	const text = "one\n\ttwo(é, x\x1b)\r\nthree"
	long := strings.Repeat("abcdefghij", 10)
	tests := map[string]struct {
		text         string
		line, column int
		style        codeframe.Style
		want         string
	}{
		"a column behind a tab and an accent": {
			text, 2, 10, codeframe.Style{}, "    1 | one\n  > 2 |   two(é, x�)\n      |          ^\n    3 | three\n",
		},
		"the first line": {
			text, 1, 1, codeframe.Style{}, "  > 1 | one\n      | ^\n    2 |   two(é, x�)\n",
		},
		"a line without a column": {text, 3, 0, codeframe.Style{}, "    2 |   two(é, x�)\n  > 3 | three\n"},
		"a column behind the end": {
			text, 3, 99, codeframe.Style{}, "    2 |   two(é, x�)\n  > 3 | three\n      |      ^\n",
		},
		"no such line": {text, 4, 1, codeframe.Style{}, ""},
		"colours": {
			"a", 1, 1, codeframe.Style{Color: true}, "  \x1b[31m>\x1b[0m 1 | a\n      | \x1b[31m^\x1b[0m\n",
		},
		"a narrow window, at the beginning": {
			long, 1, 3, codeframe.Style{Width: 20}, "  > 1 | abcdefghija…\n      |   ^\n",
		},
		"a narrow window, further on": {
			long, 1, 50, codeframe.Style{Width: 20}, "  > 1 | defghijabcd…\n      |       ^\n",
		},
		"hardly a window": {long, 1, 50, codeframe.Style{Width: 3}, "  > 1 | …\n      | ^\n"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			var b strings.Builder
			tt.style.WriteExcerpt(&b, []byte(tt.text), tt.line, tt.column)
			if diff := cmp.Diff(tt.want, b.String()); diff != "" {
				t.Errorf("WriteExcerpt at %d:%d (-want +got):\n%s", tt.line, tt.column, diff)
			}
		})
	}
}
