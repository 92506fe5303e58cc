package raftstorage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

const (
	// damagedDirPrefix begins the names of the directories that damaged files are moved to.
	damagedDirPrefix = "damaged-"
	// maxDamaged is how many directories of damaged files may exist before an operator must intervene.
	maxDamaged = 3
)

// openOrSetAsideDamaged opens the data directory. If a cluster member's files are damaged, it moves them aside, and the
// node rejoins as a new server and catches up. The files of a node without peers are left untouched.
func (d *data) openOrSetAsideDamaged(c *Cluster) error {
	err := d.openFiles(c)
	if err == nil {
		return nil
	}

	if reportErr := d.checkSetAside(c, err); reportErr != nil {
		return reportErr
	}
	if closeErr := d.closeFiles(); closeErr != nil {
		return errors.Join(err, closeErr)
	}

	// A node without peers keeps its files. If openFiles has discarded the state in order to rebuild it, which sets
	// rebuildReason, the node cannot tell whether it has peers, and assumes that it has some.
	if d.rebuildReason == "" && !hasOtherMembers(d.cfg) {
		return err
	}

	dir, moveErr := moveFilesAside(d.cfg, time.Now())
	if moveErr != nil {
		return errors.Join(err, moveErr)
	}

	d.log().Error("the data directory is damaged: moving its files aside and rejoining the cluster as a new server",
		zap.String("files", dir), zap.Error(err))

	if reopenErr := d.openFiles(c); reopenErr != nil {
		return errors.Join(reopenErr, err)
	}
	d.rebuildReason = fmt.Sprintf("the data directory was damaged, %s: %v", adminapi.DescribeKeptFiles(dir), err)
	return nil
}

// closeFiles cleans up after a failed openFiles.
func (d *data) closeFiles() (err error) {
	if d.db != nil {
		err = d.db.Close()
		d.db = nil
	}
	if d.logFile != nil {
		err = errors.Join(err, d.logFile.Close())
		d.logFile = nil
	}

	err = errors.Join(err, d.commitIndex.Close())
	d.behindAtStart = false
	d.snapshotStats.snapshotIndex.Store(0)
	d.snapshotStats.snapshotTime.Store(0)
	return err
}

// checkSetAside decides whether the files may be moved aside after opening them failed with err. It returns nil if so,
// and otherwise the error to report.
func (d *data) checkSetAside(c *Cluster, err error) error {
	var damage *disk.DamageError
	canRejoin := c != nil && len(c.Join) > 0
	if !errors.As(err, &damage) || !canRejoin || isEnvironmentError(err) {
		return err
	}

	id, readErr := os.ReadFile(d.cfg.path(clusterIDFile))
	if readErr != nil || strings.TrimSpace(string(id)) == "" {
		return err // without the ID, the node would not know which cluster to rejoin
	}

	if limitErr := d.checkSetAsideLimit(); limitErr != nil {
		return fmt.Errorf("%w; %w", err, limitErr)
	}
	return nil
}

// checkSetAsideLimit returns an error if files have been set aside so often that an operator must intervene.
func (d *data) checkSetAsideLimit() error {
	existing, err := filepath.Glob(d.cfg.path(damagedDirPrefix + "*"))
	if err != nil || len(existing) >= maxDamaged {
		return fmt.Errorf(
			"%d directories %s* already exist: this server's files keep getting corrupted; check its disk and delete them",
			len(existing),
			d.cfg.path(damagedDirPrefix),
		)
	}
	return nil
}

// isEnvironmentError reports whether err comes from the environment rather than from damaged files.
func isEnvironmentError(err error) bool {
	return state.IsDiskFull(err) || errors.Is(err, os.ErrPermission) ||
		errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// hasOtherMembers reports whether the stored state lists other members. If the state is unreadable, hasOtherMembers
// assumes that there are some, because it is called only on nodes that have a join list.
func hasOtherMembers(cfg Config) bool {
	names, err := state.StoredNames(cfg.Dir, state.Member)
	if err != nil {
		return true
	}

	self, err := os.ReadFile(cfg.path(serverIDFile))
	if err != nil {
		return len(names) > 1 // assume that one of the names is this server's
	}
	return slices.ContainsFunc(names, func(name string) bool { return name != strings.TrimSpace(string(self)) })
}

// moveFilesAside moves a server's files, except for encryption keys, into a new directory. The node then starts with a
// new server ID. It keeps the cluster ID, so that it rejoins that cluster instead of forming another.
//
// The steps are ordered so that a crash never leaves the old server ID with an empty log. Such a server would have
// forgotten its votes and the entries that it acknowledged.
func moveFilesAside(cfg Config, now time.Time) (dir string, err error) {
	clusterID, err := os.ReadFile(cfg.path(clusterIDFile))
	if err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}

	dir = cfg.path(damagedDirPrefix + now.UTC().Format("20060102-150405.000"))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", fmt.Errorf("set damaged files aside: %w", err)
	}

	if err := moveAndSync(cfg, dir, serverIDFile); err != nil { // first, so that the old ID is gone before the log is
		return dir, err
	}
	if err := pledgeToRejoin(cfg, strings.TrimSpace(string(clusterID))); err != nil { // while clusterIDFile is there
		return dir, err
	}

	dataFiles := []string{disk.LogFile, disk.SnapshotDir, disk.CommitFile, rebuildingFile, repairingFile}
	dataFiles = append(dataFiles, state.FileNames()...)
	if err := moveAndSync(cfg, dir, dataFiles...); err != nil {
		return dir, err
	}
	return dir, moveAndSync(cfg, dir, clusterIDFile)
}

// moveAndSync moves those of the named files that exist from the data directory to dir, and syncs the data directory.
func moveAndSync(cfg Config, dir string, names ...string) error {
	for _, name := range names {
		err := os.Rename(cfg.path(name), filepath.Join(dir, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return fmt.Errorf("set damaged files aside: %w", err)
		}
	}
	return atomicfile.SyncDir(cfg.Dir)
}

// pledgeToRejoin replaces the pledge, the file of this node's promises, with the promise to join a cluster.
func pledgeToRejoin(cfg Config, clusterID string) error {
	pledge, err := form.Open(cfg.path(form.File))
	if err != nil {
		return err
	}
	return pledge.Change(func(v *form.Promises) error {
		*v = form.Promises{Joining: clusterID}
		return nil
	})
}
