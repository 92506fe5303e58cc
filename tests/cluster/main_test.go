//go:build cluster

package cluster

import (
	"flag"
	"os"
	"strconv"
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

func TestMain(m *testing.M) {
	if form == "short" || long {
		if err := leaveMachineNetwork(); err != nil {
			panic("entering a network namespace: " + err.Error())
		}
	}

	// As many tests beside each other as there are cores would leave these idle: see [rounds]. The
	// command line wins.
	_ = flag.Set("test.parallel", "4")
	harness.MainWith(m, map[string]func(){"lock-node": lockNode})
}

// form is "short" for a few rounds of each test, as in CI, or "long" for hours. Any other value skips
// these tests: "basic" enables only the fault tests of other packages.
var form = os.Getenv("DGATE_FAULTS")

var long = form == "long"

// rounds is how often something is done: few times with all other tests, many in the long form, where
// DGATE_ROUNDS can say another number. In the short form tests run beside each other: most of what
// they do is to wait.
func rounds(t *testing.T, few, many int) int {
	t.Helper()
	if long {
		if n, err := strconv.Atoi(os.Getenv("DGATE_ROUNDS")); err == nil {
			return n
		}
		return many
	}
	if form != "short" {
		t.Skip("takes seconds: DGATE_FAULTS=short go test -tags cluster ./tests/cluster")
	}

	t.Parallel()
	return few
}

// timeLimit returns how long to wait for what should take at most d. Only the long form has an idle machine, and can
// insist on that.
func timeLimit(d time.Duration) time.Duration {
	if long {
		return d
	}
	return max(d, harness.Patience)
}

// onlyLong skips a test that has no short form.
func onlyLong(t *testing.T) {
	t.Helper()
	if !long {
		t.Skip("only in the long form: bash .ci/faults " + t.Name())
	}
}
