// Package bench tests what requests cost in time, allocations and memory. Its tests are serial, because they run Caddy
// in their own process.
package bench

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

type fields = fixture.Fields

func TestMain(m *testing.M) { fixture.Main(m) }
