package fetch

import (
	"errors"
	"strings"
	"testing"
)

func TestNumberOfContentCodingsIsLimited(t *testing.T) {
	for count, want := range map[int]error{3: nil, 4: ErrCoding} {
		if _, err := ParseContentCodings([]string{strings.Repeat("gzip,", count)}); !errors.Is(err, want) {
			t.Errorf("%d codings: got the error %v, want %v", count, err, want)
		}
	}
}
