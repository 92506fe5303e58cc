package js

import (
	"testing"

	"github.com/dop251/goja"
)

func TestUTF8BytesAgreesWithGoja(t *testing.T) {
	units := []uint16{'a', 'é', '€', 0xd83d, 0xde00, 0xfffd}
	for _, a := range units {
		for _, b := range units {
			for _, c := range units {
				s := goja.StringFromUTF16([]uint16{a, b, c})
				if got := string(utf8Bytes(s)); got != s.String() {
					t.Errorf("%x %x %x: got %q, want %q", a, b, c, got, s)
				}
			}
		}
	}
}
