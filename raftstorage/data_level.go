package raftstorage

import (
	"fmt"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// checkRequiredLevel refuses a data directory with resources that this release would misread. That does not count
// as damage, so the files stay where they are.
func (d *data) checkRequiredLevel() error {
	if level := d.clusterPledge.RequiredLevel(); level > state.FeatureLevel {
		return fmt.Errorf(
			"%s was written by a newer version of DGate: it needs feature level %d, and this program has %d; "+
				"start that version, or restore a backup from before the upgrade into an empty directory",
			d.cfg.Dir, level, state.FeatureLevel,
		)
	}
	return nil
}

// syncRequiredLevel copies the level that the state requires to the pledge, which survives a rebuild of the state.
func (d *data) syncRequiredLevel() {
	if err := d.clusterPledge.RequireLevel(d.db.RequiredLevel()); err != nil {
		d.log().Error("failed to protect the data directory from older versions; retrying later", zap.Error(err))
	}
}
