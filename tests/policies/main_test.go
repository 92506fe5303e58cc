// Package policies tests the steps of routes: authentication, conditions, caches and LLM policies.
package policies

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

type fields = fixture.Fields

func TestMain(m *testing.M) { fixture.Main(m) }
