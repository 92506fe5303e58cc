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

	"github.com/dgate-io/caddy-dgate/internal/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
)

const (
	// damagedDir is how the names of directories begin that damaged files are set aside in.
	damagedDir = "damaged-"
	// maxDamaged is after how many of them somebody has to look first.
	maxDamaged = 3
)

// openOrSetAside opens the files. Those of a member of a cluster that are damaged are set aside, and
// the server is a new one that the others let in and bring up to date. One that has nobody to learn
// from is left as it is.
func (d *data) openOrSetAside(c *Cluster) error {
	err := d.openFiles(c)
	if err == nil {
		return nil
	}
	if problem := d.maySetAside(c, err); problem != nil {
		return problem
	}
	if closed := d.closeFiles(); closed != nil {
		return errors.Join(err, closed)
	}
	if !othersKnown(d.cfg) {
		return err
	}
	dir, failed := setAside(d.cfg, time.Now())
	if failed != nil {
		return errors.Join(err, failed)
	}
	d.log().Error("the data directory is damaged: moving its files aside and rejoining the cluster as a new server",
		zap.String("files", dir), zap.Error(err))
	if again := d.openFiles(c); again != nil {
		return errors.Join(again, err)
	}
	d.rebuilt = fmt.Sprintf("the data directory was damaged, its files are in %s: %v", dir, err)
	return nil
}

// closeFiles undoes what openFiles has done before it failed.
func (d *data) closeFiles() (err error) {
	if d.db != nil {
		err = d.db.Close()
		d.db = nil
	}
	if d.files != nil {
		err = errors.Join(err, d.files.Close())
		d.files = nil
	}
	d.behind = false
	d.upkeep.snapshotIndex.Store(0)
	d.upkeep.taken.Store(0)
	return err
}

// maySetAside decides, after an error, whether the files of this server may be set aside: nil if so,
// and otherwise the error.
func (d *data) maySetAside(c *Cluster, err error) error {
	var damage *disk.DamageError
	if !errors.As(err, &damage) || c == nil || len(c.Join) == 0 || passing(err) {
		return err
	}
	id, read := os.ReadFile(d.cfg.path(clusterIDFile))
	if read != nil || strings.TrimSpace(string(id)) == "" {
		return err // it would not know whom to join
	}
	before, listed := filepath.Glob(d.cfg.path(damagedDir + "*"))
	if listed != nil || len(before) >= maxDamaged {
		return fmt.Errorf("%w; %d directories %s* already exist: this server's files keep getting corrupted; check its disk and delete them", err, len(before), d.cfg.path(damagedDir))
	}
	return nil
}

// passing tells errors that say nothing about what is on the disk.
func passing(err error) bool {
	return state.NoSpace(err) || errors.Is(err, os.ErrPermission) ||
		errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) || errors.Is(err, syscall.ENOMEM)
}

// othersKnown tells whether the state of a server names other members. If it cannot be read, the
// join list has to do.
func othersKnown(cfg Config) bool {
	names, err := state.StoredNames(cfg.Dir, state.Member)
	if err != nil {
		return true
	}
	self, err := os.ReadFile(cfg.path(serverIDFile))
	if err != nil {
		return len(names) > 1 // one of them is this one
	}
	return slices.ContainsFunc(names, func(name string) bool { return name != strings.TrimSpace(string(self)) })
}

// setAside moves the files of a server into a directory of their own, in an order that can be
// interrupted anywhere: an old id never comes together with an empty log, because such a server would
// have forgotten what it has promised. The new server is bound to the cluster of the old one, so that
// it joins that and forms no other. Keys of encryption stay where they are.
func setAside(cfg Config, now time.Time) (dir string, err error) {
	id, err := os.ReadFile(cfg.path(clusterIDFile))
	if err != nil {
		return "", fmt.Errorf("data directory: %w", err)
	}
	dir = cfg.path(damagedDir + now.UTC().Format("20060102-150405.000"))
	if err := os.Mkdir(dir, 0o700); err != nil {
		return "", fmt.Errorf("set damaged files aside: %w", err)
	}
	move := func(names ...string) error {
		for _, name := range names {
			err := os.Rename(cfg.path(name), filepath.Join(dir, name))
			if err != nil && !errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("set damaged files aside: %w", err)
			}
		}
		return atomicfile.SyncDir(cfg.Dir)
	}
	if err := move(serverIDFile); err != nil {
		return dir, err
	}
	bound, err := form.Open(cfg.path(form.File))
	if err != nil {
		return dir, err
	}
	if err := bound.Change(func(v *form.Promises) error { *v = form.Promises{Joining: strings.TrimSpace(string(id))}; return nil }); err != nil {
		return dir, err
	}
	if err := move(append([]string{disk.LogFile, disk.SnapshotDir}, state.FileNames()...)...); err != nil {
		return dir, err
	}
	return dir, move(clusterIDFile)
}
