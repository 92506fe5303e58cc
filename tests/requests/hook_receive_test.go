package requests

import (
	"testing"
	"time"

	"github.com/dgate-io/caddy-dgate/tests/harness"
)

// receive returns the next value of a channel, and ends the test if none comes. what names the awaited event.
func receive[T any](t *testing.T, values <-chan T, what string) T {
	t.Helper()
	var value T
	select {
	case value = <-values:
	case <-time.After(harness.Patience):
		t.Fatalf("after %v, still waiting for %s", harness.Patience, what)
	}
	return value
}
