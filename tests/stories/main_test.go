package stories

import (
	"flag"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dgate-io/caddy-dgate/tests/harness"
	"github.com/dgate-io/caddy-dgate/tests/mark"
)

var update = flag.Bool("update", false, "rewrite what the scripts compare with")

func TestMain(m *testing.M) {
	harness.RunSeveralOnEachCore()
	harness.BuildCLI = true // also with the race detector, which would make a thousand calls too slow
	harness.Main(m)
}

// TestScripts runs the scripts in testdata/script, each with processes of its own.
func TestScripts(t *testing.T) {
	t.Parallel()
	testscript.Run(t, harness.Params("testdata/script", *update))
}

// TestSlowScripts runs the scripts that take seconds.
func TestSlowScripts(t *testing.T) {
	mark.Thorough(t)
	t.Parallel()
	testscript.Run(t, harness.Params("testdata/script/slow", *update))
}
