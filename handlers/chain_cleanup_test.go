package handlers

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dgate-io/caddy-dgate/handlers/internal/chain"
)

// cleanupFunc is the Cleanup of a policy.
type cleanupFunc func()

func (f cleanupFunc) Cleanup() error {
	f()
	return nil
}

func TestFaultyCleanupIsContained(t *testing.T) {
	slow := func() { <-time.After(time.Minute) }
	faulty := func() { panic("no connection") }

	for _, tt := range []struct {
		name       string
		cleanUp    cleanupFunc
		configEnds bool
		want       string
		wantWait   time.Duration
	}{
		{"quick", func() {}, false, "<nil>", 0},
		{"panic during a change", faulty, false, "panicked: no connection", 0},
		{"panic at exit", faulty, true, "panicked: no connection", 0},
		{"slow during a change", slow, false, "continues in the background", 2 * time.Second},
		{"slow at exit", slow, true, "<nil>", time.Minute},
	} {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				if tt.configEnds {
					cancel()
				}

				began := time.Now()
				got := fmt.Sprint(chain.CleanUp(ctx, tt.cleanUp))
				if waited := time.Since(began); !strings.Contains(got, tt.want) || waited != tt.wantWait {
					t.Errorf("got %q after %s, want %q after %s", got, waited, tt.want, tt.wantWait)
				}

				slow() // a Cleanup in the background must end within the bubble
			})
		})
	}
}
