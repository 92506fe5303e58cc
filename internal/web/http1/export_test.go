package http1

import "testing"

// WithoutSafeIdle makes every idle connection count as one that its upstream may be closing. t must not be parallel.
func WithoutSafeIdle(t *testing.T) {
	t.Helper()
	before := trustedIdleTime
	trustedIdleTime = 0
	t.Cleanup(func() { trustedIdleTime = before })
}
