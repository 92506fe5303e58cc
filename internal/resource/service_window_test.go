package resource

import (
	"strings"
	"testing"
)

func TestHTTP2Window(t *testing.T) {
	for _, tt := range []struct {
		text    string
		bytes   int
		problem string
	}{
		{text: ""},
		{text: "512KiB", bytes: 512 << 10},
		{text: "1.5 MB", bytes: 1_500_000},
		{text: "4MiB", bytes: 4 << 20},
		{text: "4097KiB", problem: "must be at most 4MiB"},
		{text: "0KiB", problem: "must be more than 0"},
		{text: "512", problem: "needs a unit"},
		{text: "-1KiB", problem: "must be a size such as 512KiB"},
		{text: "small", problem: "must be a size such as 512KiB"},
	} {
		s := &Service{Name: "s", Namespace: "default", URLs: []string{"h2c://a.test"}, HTTP2Window: tt.text}
		err := s.Validate()

		if tt.problem == "" {
			if got := HTTP2WindowOf(s); err != nil || got != tt.bytes {
				t.Errorf("%q: got %d bytes, %v, want %d", tt.text, got, err, tt.bytes)
			}
			continue
		}

		wrong := FieldErrors(err)
		if len(wrong) != 1 || wrong[0].Field != "http2Window" || !strings.Contains(err.Error(), tt.problem) {
			t.Errorf("%q: got the error %v, want that http2Window %s", tt.text, err, tt.problem)
		}
	}
}
