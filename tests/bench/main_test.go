// Package bench tests what requests cost in time, allocations and memory.
package bench

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

type fields = fixture.Fields

func TestMain(m *testing.M) { fixture.Main(m) }
