package text

import "testing"

func TestTruncate(t *testing.T) {
	for input, want := range map[string]string{
		"":      "",
		"abcd":  "abcd",
		"abcde": "abcd…",
		"abcé":  "abc…",
		"abéd":  "abé…",
	} {
		if got := Truncate(input, 4); got != want {
			t.Errorf("Truncate(%q, 4) = %q, want %q", input, got, want)
		}
	}
}

func TestJoinFirst(t *testing.T) {
	names := []string{"a", "b", "c"}
	for _, tt := range []struct {
		limit int
		want  string
	}{
		{1, "a, and 2 more"},
		{3, "a, b, c"},
	} {
		if got := JoinFirst(names, tt.limit); got != tt.want {
			t.Errorf("JoinFirst(%q, %d) = %q, want %q", names, tt.limit, got, tt.want)
		}
	}
}
