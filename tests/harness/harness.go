// Package harness runs real Caddy processes, and real upstreams for them, for end-to-end tests.
//
// The processes are the test binary itself, executed again under the name of the command, so that
// a test needs no build step and the race detector looks into them too; [BuildCLI] is the exception.
// A package that uses the harness starts with
//
//	func TestMain(m *testing.M) { harness.Main(m) }
//
// and then has
//
//   - [Caddy], a process with ports, home and data directory of its own, that can be stopped,
//     killed, reloaded, and started again on what it left behind;
//   - [Upstream], an HTTP server that answers with what it was asked;
//   - [Params], the commands of the scripts in tests/stories/testdata/script.
//
// Nothing here sleeps or uses a fixed port: waiting means to be told, or to look again until
// [Patience] is over. The harness knows DGate only as its users do.
package harness

import (
	"context"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"strconv"
	"testing"
	"time"

	caddycmd "github.com/caddyserver/caddy/v2/cmd"
	_ "github.com/caddyserver/caddy/v2/modules/standard" // what every Caddy has
	"github.com/rogpeppe/go-internal/testscript"

	_ "github.com/dgate-io/caddy-dgate" // what is tested
	"github.com/dgate-io/caddy-dgate/internal/cli"
)

// Patience is how long the harness waits for anything that should happen soon. It is long because
// a machine that runs tests is slow, with the race detector even more so; nothing waits for all of
// it unless it is going to fail.
const Patience = 3 * time.Minute

// Main runs the tests of a package. The commands "caddy" and "dgate-cli" are on their PATH.
// With -short it runs none of them, because -short promises that no process is started.
//
// If DGATE_PROGRAMS names a directory, the commands are taken from there. That is how .ci/compat runs the tests of one
// release against the programs of the next.
func Main(m *testing.M) { MainWith(m, nil) }

// RunSeveralOnEachCore raises the default of -parallel, for tests that often wait. Call it before [Main]. With many
// more, a busy machine would starve each Caddy until its own timeouts expire.
func RunSeveralOnEachCore() {
	_ = flag.Set("test.parallel", strconv.Itoa(4*runtime.GOMAXPROCS(0))) // the command line wins
}

// AfterTests ends what the tests of a package share. Set it before [Main], which does not return.
var AfterTests func()

// MainWith is Main with more commands.
func MainWith(m *testing.M, more map[string]func()) {
	commands := maps.Clone(more)
	if commands == nil {
		commands = map[string]func(){}
	}
	commands["caddy"] = func() {
		answerLeakProbe()
		caddycmd.Main()
	}
	commands["dgate-cli"] = func() {
		os.Exit(cli.Run(context.Background(), os.Args[1:], os.Stdin, os.Stdout, os.Stderr))
	}
	testscript.Main(unlessShort{m}, commands)
}

// unlessShort skips all tests of a package under -short.
type unlessShort struct{ m *testing.M }

// Run implements [testscript.TestingM].
func (u unlessShort) Run() int {
	flag.Parse()
	if testing.Short() {
		_ = flag.Set("test.skip", ".") // package testing defines the flag, and it takes any string
	}

	switch dir := os.Getenv("DGATE_PROGRAMS"); {
	case dir != "":
		if _, err := os.Stat(dir); err != nil { // the tests would pass with their own programs
			fmt.Fprintln(os.Stderr, "DGATE_PROGRAMS:", err)
			return 1
		}
		prependToPath(dir)

	case BuildCLI && !testing.Short():
		remove, err := installCLI()
		if err != nil {
			fmt.Fprintln(os.Stderr, err)
			return 1
		}
		defer remove()
	}

	if AfterTests != nil {
		defer AfterTests()
	}
	return u.m.Run()
}

// patient is the context for one step of a test.
func patient() (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.Background(), Patience)
}
