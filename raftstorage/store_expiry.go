package raftstorage

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// expiryInterval is how often the leader deletes expired resources. Only an idle cluster needs this sweep, because
// every write also deletes some. Reads skip expired resources in any case.
const expiryInterval = 10 * time.Second

// runExpiry removes expired resources while this node leads.
func (s *store) runExpiry(ctx context.Context) {
	for sleepUnlessDone(ctx, expiryInterval) {
		if err := s.removeExpired(ctx); err != nil && ctx.Err() == nil {
			s.log().Warn("failed to remove expired resources; retrying later", zap.Error(err))
		}
	}
}

// removeExpired proposes empty commands, each of which deletes some expired resources, until none is left.
func (s *store) removeExpired(ctx context.Context) error {
	for {
		found, err := s.db.HasExpired(s.capToClusterTime(s.now()))
		if !found || err != nil {
			return err
		}
		if _, err := s.propose(ctx, state.Command{}); err != nil {
			return err
		}
	}
}
