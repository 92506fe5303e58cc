package stories

import (
	"flag"
	"os"
	"os/exec"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

var update = flag.Bool("update", false, "rewrite what the scripts compare with")

func TestMain(m *testing.M) {
	_ = flag.Set("test.parallel", "32") // most of what they do is to wait; the command line wins
	harness.Main(m)
}

// TestScripts runs the scripts in testdata/script, each with processes of its own.
func TestScripts(t *testing.T) {
	t.Parallel()
	params := harness.Params("testdata/script", *update)
	path, setup := buildCLI(t)+string(os.PathListSeparator)+os.Getenv("PATH"), params.Setup
	params.Setup = func(env *testscript.Env) error {
		env.Setenv("PATH", path)
		return setup(env)
	}
	testscript.Run(t, params)
}

// buildCLI gives a folder with dgate-cli as people have it. The scripts call it hundreds of times, and it starts much
// sooner than the test binary, which contains Caddy.
func buildCLI(t *testing.T) (dir string) {
	t.Helper()
	dir = os.Getenv("DGATE_PROGRAMS")
	if dir != "" {
		return dir
	}

	dir = t.TempDir()
	build := exec.CommandContext(
		t.Context(),
		"go",
		"build",
		"-buildvcs=false",
		"-ldflags=-s",
		"-o",
		dir,
		"github.com/dgate-io/caddy-dgate/cmd/dgate-cli",
	)

	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}
