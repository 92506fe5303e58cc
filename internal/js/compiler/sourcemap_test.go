package compiler

import "testing"

func TestShiftColumns(t *testing.T) {
	tests := map[string]struct{ in, want string }{
		"nothing":                 {"", ""},
		"one":                     {"AAAA", "CAAC"},
		"two on a line":           {"AAAA,EAAE", "CAAC,EAAE"},
		"lines":                   {"AAAA;EAAE;;IAAI", "CAAC;GAAE;;KAAI"},
		"original comes later":    {"A,EAAA;EAAE", "C,EAAC;GAAE"},
		"negative and large ones": {"gBAgBD,DAAD", "iBAgBA,DAAD"},
	}

	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			if got, err := shiftColumns(tt.in); err != nil || got != tt.want {
				t.Errorf("got %q, %v, want %q", got, err, tt.want)
			}
		})
	}

	for _, bad := range []string{"!", "g", "gggggggggA"} {
		if _, err := shiftColumns(bad); err == nil {
			t.Errorf("%q was accepted", bad)
		}
	}
}
