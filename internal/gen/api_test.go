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
	releasedList, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	released := linesOf(releasedList)
	if len(released) == 0 {
		t.Fatal("testdata/released.txt is empty")
	}

	t.Chdir("../..")
	offeredList, err := apiList()
	if err != nil {
		t.Fatal(err)
	}
	offered := linesOf(offeredList)

	for line := range released {
		if offered[line] {
			continue
		}

		if strings.HasPrefix(line, "warning ") {
			t.Errorf("a released text is gone, which changes values of deploy --accept: %s", line)
		} else {
			t.Errorf("a released name is gone: %s", line)
		}
	}

	// The next release would promise every exported name of such a package.
	for line := range offered {
		if strings.HasPrefix(line, "package ") && !released[line] {
			t.Errorf("%s is new and can be imported, want it under a folder named internal", line)
		}
	}
}

func linesOf(list []byte) nameSet {
	lines := nameSet{}
	for line := range strings.Lines(string(list)) {
		lines.add(strings.TrimSuffix(line, "\n"))
	}
	return lines
}
