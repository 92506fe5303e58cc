package memory

import (
	"testing"
	"testing/fstest"
)

func TestLowestHigh(t *testing.T) {
	cgroups := fstest.MapFS{
		"open.slice/memory.high":             {Data: []byte("max\n")},
		"open.slice/own.service/memory.high": {Data: []byte("4096\n")},
		"low.slice/memory.high":              {Data: []byte("8192\n")},
		"low.slice/higher/memory.high":       {Data: []byte("16384\n")},
	}

	for dir, want := range map[string]uint64{
		"open.slice/own.service":  4096,
		"low.slice/higher":        8192,
		"low.slice/no-controller": 8192,
	} {
		if got, err := lowestHigh(cgroups, dir); got != want || err != nil {
			t.Errorf("%s: got %d, %v, want %d", dir, got, err, want)
		}
	}
	for _, dir := range []string{".", "open.slice"} {
		if got, err := lowestHigh(cgroups, dir); !isUnlimited(err) {
			t.Errorf("%s: got %d, %v, want no limit", dir, got, err)
		}
	}
}

func TestSizeCanBeRead(t *testing.T) {
	if got, err := Size(); got == 0 || err != nil {
		t.Errorf("got %d, %v, want a size", got, err)
	}
}
