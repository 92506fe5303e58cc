package manifest

import (
	"fmt"
	"strings"
	"testing"
)

func TestUnknownAnchor(t *testing.T) {
	const quotes = "a string that begins with * needs quotes"
	for text, want := range map[string]string{
		"routes:\n  - use: *partners\n":                  "f.yaml:2: no anchor partners above this line",
		"routes: [{use: [*my-steps, cors: {}]}]":         "no anchor my-steps above this line",
		"routes:\r\n  - <<: *base # shared\r\n":          "no anchor base above this line",
		"x-a: &a {}\n---\nconsumers: [{data: *a}]":       "no anchor a above this line",
		"routes:\n  - hosts:\n      - *.example.com":     quotes,
		"routes: [{hosts: [*-api.example.com]}]":         quotes,
		"secrets: [{name: a, data: *hunter2}]":           quotes,
		"keys:\n  - name: a\n    value:\n      *hunter2": quotes,
	} {
		_, err := readFile(t, text)
		got := fmt.Sprint(err)
		if !strings.Contains(got, want) || strings.Contains(got, "hunter") {
			t.Errorf("reading %q: got %s, want an error with %q and no secret", text, got, want)
		}
		if want != quotes && !strings.Contains(got, "in one file") {
			t.Errorf("reading %q: got %s, want the advice for several files", text, got)
		}
	}
}
