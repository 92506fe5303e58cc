// Package mark tells .ci/run in which of its steps a test belongs. Call a mark at the top of the test function itself,
// because that is where .ci/run looks for it. DGATE_SKIP skips the tests with some marks, as in DGATE_SKIP=Bulky,Huge.
//
// [Thorough], [Long] and [Sample] keep a plain "go test" quick. They have no effect on a test that -run selects, so
// "-run ." runs every case.
package mark

import (
	"flag"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
)

// racing has the names of the tests that have called [Racing].
var racing sync.Map

// Racing marks an end-to-end test that reloads, changes or stops a gateway while it serves. The step race runs it with
// the race detector, which other end-to-end tests get only nightly.
func Racing(t *testing.T) {
	t.Helper()
	skipIfAsked(t, "Racing")
	racing.Store(t.Name(), true)
}

// IsRacing reports whether a test, or the top-level test that it is part of, has called [Racing].
func IsRacing(t testing.TB) bool {
	name, _, _ := strings.Cut(t.Name(), "/")
	_, ok := racing.Load(name)
	return ok
}

// Bulky marks a test that would take 5 seconds or more with the race detector, and so gets it only in the step
// allrace.
func Bulky(t *testing.T) {
	t.Helper()
	skipIfAsked(t, "Bulky")
}

// Huge marks a test that would take minutes with the race detector, and so never gets it.
func Huge(t *testing.T) {
	t.Helper()
	skipIfAsked(t, "Huge")
}

// Faults marks a bulky or end-to-end test that does more with DGATE_FAULTS. The step faults_basic runs it in that form.
func Faults(t *testing.T) {
	t.Helper()
	skipIfAsked(t, "Faults")
}

// Counterpart marks a test that runs a real program from npm. It is skipped without DGATE_COUNTERPARTS, which the step
// counterparts sets once it has installed the packages in tests/testdata/counterparts.
func Counterpart(t *testing.T) {
	t.Helper()
	if os.Getenv("DGATE_COUNTERPARTS") == "" {
		t.Skip("DGATE_COUNTERPARTS is not set: run bash .ci/run counterparts")
	}
}

// Thorough marks a slow test whose subject quicker tests cover too, and that every change must pass. It is skipped
// unless -run selects it, or DGATE_THOROUGH is set, as in the step test.
func Thorough(t *testing.T) {
	t.Helper()
	if !selected() && !thorough() {
		t.Skip("takes long: select it with -run, or set DGATE_THOROUGH")
	}
}

// Long is [Thorough] for a test that may wait for the nightly run. It is skipped unless -run selects it.
func Long(t *testing.T) {
	t.Helper()
	if !selected() {
		t.Skip("takes long: select it with -run")
	}
}

// Sample marks a test with many cases. It returns whole if -run selects the test, and otherwise sample.
func Sample[T any](t *testing.T, sample, whole T) T {
	t.Helper()
	if selected() {
		return whole
	}
	t.Log("only a sample: select this test with -run for all cases") // tools/skips looks for this line
	return sample
}

func selected() bool { return flag.Lookup("test.run").Value.String() != "" }

func thorough() bool { return os.Getenv("DGATE_THOROUGH") != "" }

func skipIfAsked(t *testing.T, mark string) {
	t.Helper()
	if slices.Contains(strings.Split(os.Getenv("DGATE_SKIP"), ","), mark) {
		t.Skip("DGATE_SKIP has " + mark)
	}
}
