// Package requests tests what a request meets. The prefix of a file is its subject:
//
//   - policy: the steps of routes, such as authentication, conditions, caches and LLM policies
//   - hook: modules on routes and sites, Workers, fetch and the limits of scripts
//   - proxy: how requests reach upstreams, with paths, headers, bodies, balancing, health checks and tunnels
//
// They are one package, because each test binary with Caddy takes seconds to link.
package requests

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
