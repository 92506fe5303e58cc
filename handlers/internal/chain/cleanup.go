package chain

import (
	"context"
	"fmt"
	"time"

	"github.com/caddyserver/caddy/v2"
)

// cleanupPatience is how long a change waits for the Cleanup of a handler that it has removed.
const cleanupPatience = 2 * time.Second

// Destruct implements [caddy.Destructor].
func (p *part) Destruct() error {
	cleaner, ok := p.handler.(caddy.CleanerUpper)
	if !ok {
		return nil
	}
	return CleanUp(p.ctx, cleaner)
}

// CleanUp calls the Cleanup of a handler; ctx is the context of its configuration. Every node does so while it applies
// a change, so a plugin's Cleanup must neither stop the process nor keep later changes from taking effect.
func CleanUp(ctx context.Context, cleaner caddy.CleanerUpper) error {
	// When the configuration ends, the process may be about to exit. Wait as Caddy does for its own modules.
	if ctx.Err() != nil {
		return cleanUpRecovering(cleaner)
	}

	result := make(chan error, 1)
	go func() { result <- cleanUpRecovering(cleaner) }()

	select {
	case err := <-result:
		return err
	case <-time.After(cleanupPatience):
		return fmt.Errorf("its Cleanup has not returned after %s, and continues in the background", cleanupPatience)
	}
}

// cleanUpRecovering calls Cleanup, and turns a panic into an error.
func cleanUpRecovering(cleaner caddy.CleanerUpper) (err error) {
	defer func() {
		if panicValue := recover(); panicValue != nil {
			err = fmt.Errorf("its Cleanup panicked: %v", panicValue)
		}
	}()
	return cleaner.Cleanup()
}
