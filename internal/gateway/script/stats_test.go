package script

import (
	"testing"

	"github.com/dgate-io/caddy-dgate/internal/gateway/telemetry"
)

// The counters of a module last as long as it has a user.
func TestModuleStats(t *testing.T) {
	m := statsRegistry{byName: map[telemetry.Names]*moduleStats{}}
	name := telemetry.Names{Namespace: "n", Module: "m"}
	first := m.use(name)
	if m.use(name) != first {
		t.Error("a second user has stats of its own")
	}

	m.drop(name)
	if m.byName[name] != first {
		t.Error("the stats went with one of two users")
	}
	m.drop(name)
	if len(m.byName) > 0 {
		t.Error("the stats outlive the last user")
	}
}
