package main

import (
	"os"
	"strings"
	"testing"
)

// TestNothingReleasedIsGone compares what is offered with what the last release had, which is in
// testdata/released.txt. See "Releases" in .ci/README.md.
func TestNothingReleasedIsGone(t *testing.T) {
	if testing.Short() {
		t.Skip("runs go list")
	}
	released, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}

	t.Chdir("../..")
	offered, err := apiList()
	if err != nil {
		t.Fatal(err)
	}

	count := 0
	for line := range strings.Lines(string(released)) {
		count++
		if !strings.Contains(string(offered), "\n"+line) {
			t.Errorf("gone: %s", line)
		}
	}
	if count == 0 {
		t.Error("testdata/released.txt is empty")
	}
}
