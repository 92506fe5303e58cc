package request

import (
	"reflect"
	"testing"
)

// Every request allocates a State, whichever features it uses.
func TestStateKeepsItsSizeClass(t *testing.T) {
	if size := reflect.TypeFor[State]().Size(); size > 384 {
		t.Errorf("State has %d bytes: move rarely used fields behind a pointer", size)
	}
}
