// Package policies tests the steps of routes: authentication, conditions, caches and LLM policies.
package policies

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
