package node

import (
	"fmt"
	"strings"
	"testing"

	"github.com/dgate-io/caddy-dgate/tests/fixture"
)

// errorRecorder keeps the messages of Error, instead of failing the test.
type errorRecorder struct {
	testing.TB
	messages string
}

func (r *errorRecorder) Error(args ...any) { r.messages += fmt.Sprintln(args...) }

func TestReloadNeedsRacingMark(t *testing.T) {
	t.Parallel()
	for name, reload := range map[string]func(*fixture.Gateway) error{
		"command":   (*fixture.Gateway).Reload,
		"admin API": func(g *fixture.Gateway) error { return g.LoadConfig(fixture.Caddyfile) },
	} {
		t.Run(name, func(t *testing.T) {
			recorder := &errorRecorder{TB: t}
			t.Cleanup(func() { // runs after that of the gateway
				if !strings.Contains(recorder.messages, "mark.Racing") {
					t.Errorf("the test was not told to add the mark: %q", recorder.messages)
				}
			})
			if err := reload(fixture.Start(recorder, fixture.Caddyfile)); err != nil {
				t.Fatal(err)
			}
		})
	}
}
