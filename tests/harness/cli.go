package harness

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"slices"
)

// BuildCLI makes [Main] build dgate-cli before the tests run. Set it in a package that calls the CLI often: the build
// takes two seconds, and the program starts three times as fast as the test binary, which initializes all of Caddy.
// It is built without the race detector.
var BuildCLI bool

// installCLI builds dgate-cli into a temporary directory, and puts that first on PATH.
func installCLI() (remove func(), err error) {
	dir, err := os.MkdirTemp("", "dgate-cli")
	if err != nil {
		return nil, err
	}
	remove = func() { _ = os.RemoveAll(dir) }

	const program = "github.com/dgate-io/caddy-dgate/cmd/dgate-cli"
	build := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s", "-o", dir, program)
	if out, err := build.CombinedOutput(); err != nil {
		remove()
		return nil, fmt.Errorf("building dgate-cli: %w\n%s", err, out)
	}

	prependToPath(dir)
	return remove, nil
}

func prependToPath(dir string) {
	_ = os.Setenv("PATH", dir+string(os.PathListSeparator)+os.Getenv("PATH")) // the name is valid
}

// HasRaceDetector reports whether the tests run with -race.
func HasRaceDetector() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}
