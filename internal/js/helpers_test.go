package js

import (
	"flag"
	"testing"
)

var long = flag.Bool(
	"long",
	false,
	"TestBombs, TestDeepStructures, TestGarbageOfInterruptedScripts, and all of TestMatchOutOfTimeIsAnError",
)

// takesLong skips a test that takes minutes, or needs more memory than the race detector leaves.
func takesLong(t *testing.T) {
	t.Helper()
	if !*long {
		t.Skip("only with -args -long")
	}
	if underRace {
		t.Skip("not under the race detector")
	}
}
