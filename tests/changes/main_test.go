// Package changes tests how resources change: the admin API and its tokens, imports, rehearsals and canaries.
package changes

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
	"github.com/dgate-io/caddy-dgate/tests/harness"
)

type fields = fixture.Fields

func TestMain(m *testing.M) {
	harness.BuildCLI = !harness.HasRaceDetector()
	fixture.Main(m)
}
