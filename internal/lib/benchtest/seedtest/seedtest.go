// Package seedtest seeds the tests that generate their cases. They repeat the same cases unless the environment
// variable DGATE_SEED selects others:
//
//	DGATE_SEED=42 go test ./handlers -run TestLimitsAgainstModel
//
// .ci/models finds these tests by their calls of [Rand] and [Check], which must be in the test function itself.
package seedtest

import (
	"cmp"
	"flag"
	"math/rand/v2"
	"os"
	"strconv"
	"testing"

	"pgregory.net/rapid"
)

func seed() uint64 {
	//nolint:forbidigo // a setting of the test run
	n, err := strconv.ParseUint(cmp.Or(os.Getenv("DGATE_SEED"), "0"), 10, 64)
	if err != nil {
		panic("DGATE_SEED: " + err.Error())
	}
	return n
}

// Default reports whether the cases are the usual ones. Only those are known to include every rare event.
func Default() bool { return seed() == 0 }

// Rand returns a generator that depends only on its arguments and DGATE_SEED.
func Rand(a, b uint64) *rand.Rand {
	return rand.New(rand.NewPCG(seed()+a, b)) //nolint:gosec // reproducible on purpose
}

// Check is [rapid.Check] with a default number of cases. Flags such as -rapid.checks and -rapid.seed take precedence.
// It sets rapid's global flags, so t must not be parallel.
func Check(t *testing.T, cases int, property func(*rapid.T)) {
	t.Helper()
	defaults := map[string]string{
		"rapid.seed": strconv.FormatUint(seed()+1, 10), "rapid.checks": strconv.Itoa(cases), "rapid.nofailfile": "true",
	}
	flag.Visit(func(f *flag.Flag) { delete(defaults, f.Name) })
	for name, value := range defaults {
		if err := flag.Lookup(name).Value.Set(value); err != nil { // flag.Set would make Visit report it
			t.Fatal(err)
		}
	}
	rapid.Check(t, property)
}
