// Package hooks tests modules on routes and sites: hooks, Workers, fetch and the limits of scripts.
package hooks

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

type fields = fixture.Fields

func TestMain(m *testing.M) { fixture.Main(m) }
