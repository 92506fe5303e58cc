// Package proxy tests how requests reach upstreams: paths, headers, bodies, balancing, health checks and tunnels.
package proxy

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

type fields = fixture.Fields

func TestMain(m *testing.M) { fixture.Main(m) }
