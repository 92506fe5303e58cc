// Package node tests a node as a whole: reloads, shutdown, stored data, certificates and monitoring. The files with the
// prefix change test how resources change: the admin API and its tokens, imports, rehearsals and canaries.
package node

import (
	"flag"
	"os"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

type fields = fixture.Fields

var long = flag.Bool("long", false, "TestACME with 100 domains, TestHTTPSManyCertificates with 1,000")

// faults tells that the fault tests run, which take longer.
var faults = os.Getenv("DGATE_FAULTS") != ""

func TestMain(m *testing.M) {
	harness.BuildCLI = !harness.HasRaceDetector()
	fixture.Main(m)
}
