//go:build linux

package raftstorage

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// init sets memoryDir, which needs Linux.
func init() {
	const dir, needed = "/dev/shm", 1 << 30 // a container has only 64 MiB there
	var stats syscall.Statfs_t
	if syscall.Statfs(dir, &stats) == nil && stats.Bavail*uint64(stats.Bsize) >= needed {
		memoryDir = dir
	}
}

// smallDisk mounts a disk of so many bytes at a new directory.
func smallDisk(t *testing.T, size int) (dir string) {
	t.Helper()
	dir = t.TempDir()
	if err := syscall.Mount("dgate-test", dir, "tmpfs", 0, fmt.Sprintf("size=%d,mode=0700", size)); err != nil {
		t.Skipf("a small disk cannot be mounted: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, 0); err != nil {
			t.Errorf("unmount: %v", err)
		}
	})
	return dir
}

// leaveFree writes a file that leaves about so many bytes of a disk.
func leaveFree(t *testing.T, dir string, free int64) {
	t.Helper()
	path := filepath.Join(dir, "ballast")
	if err := os.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
		t.Fatalf("removing the ballast = %v, want success or ErrNotExist", err)
	}

	var st syscall.Statfs_t
	must(t, syscall.Statfs(dir, &st))
	size := int64(st.Bavail)*st.Bsize - free
	if size <= 0 {
		return
	}

	f, err := os.Create(path)
	if state.IsDiskFull(err) {
		return
	}
	must(t, err)
	if _, err := io.CopyN(
		f, strings.NewReader(strings.Repeat("x", int(size))), size,
	); err != nil && !state.IsDiskFull(err) {
		t.Fatalf("writing %d bytes of ballast = %v, want success or a full disk", size, err)
	}

	must(t, f.Close())
}

// After a crash, the state is rebuilt in little more than the space that it took before.
func TestCrashOnFullDisk(t *testing.T) {
	t.Parallel()
	cfg := Config{Dir: smallDisk(t, 24<<20)}
	n := start(t, cfg)
	const services = 250
	for _, i := range seedtest.Rand(1, 2).Perm(services) {
		write(t, n, service(numbered("s", i), "http://a/"+strings.Repeat("x", 600)))
	}

	stop(t, n)
	must(t, os.WriteFile(cfg.path("dirty"), nil, 0o600))
	leaveFree(t, cfg.Dir, 32<<10)
	n = start(t, cfg)
	if got := len(resourceNames(t, n, "service")); got != services {
		t.Errorf("%d of %d services were rebuilt", got, services)
	}
}

// TestSmallDisk has a cluster of three in which the disk of one is full from time to time, while it is
// restarted, gets entries, snapshots and backups. Its state never differs.
func TestSmallDisk(t *testing.T) {
	if testing.Short() {
		t.Skip("runs a cluster for seconds")
	}
	t.Parallel()
	core, logs := observer.New(zapcore.WarnLevel)
	d := &smallDisks{rnd: seedtest.Rand(1, 2), disk: smallDisk(t, 24<<20), logs: logs}

	d.cluster = newCluster(t, 3, joining, func(i int, cfg *Config) {
		cfg.timing.retryBackoff = 5 * time.Millisecond
		cfg.SnapshotEntries = 200
		if i == 2 {
			cfg.Dir = filepath.Join(d.disk, "data")
		}
	})

	d.cfgs[2].Logger = func() *zap.Logger { return zap.New(core) }
	d.reopen()
	steps := 8
	if long {
		steps = 25
	}

	for range steps {
		d.step()
		d.check()
	}
	leaveFree(t, d.disk, 1<<30)
	must(t, syscall.Mount("", d.disk, "", syscall.MS_REMOUNT, fmt.Sprintf("size=%d", 256<<20)))
	d.reopen()
	defer func() { stop(t, d.nodes[2]) }()
	d.awaitSameState()
	d.check()
	t.Logf("%d restarts, %d warnings", d.restarts, logs.Len())
}

// smallDisks is a cluster in which the last node has a small disk.
type smallDisks struct {
	*cluster
	rnd      *rand.Rand
	disk     string
	logs     *observer.ObservedLogs // of the last node
	closed   bool                   // it could not be opened
	restarts int
}

func (d *smallDisks) test() *testing.T { return d.t.(*testing.T) }

// step lets something happen.
func (d *smallDisks) step() {
	d.t.Helper()
	ctx := d.t.Context()
	switch d.rnd.IntN(9) {
	case 0, 1:
		leaveFree(d.test(), d.disk, int64(d.rnd.IntN(300))<<12)
	case 2:
		leaveFree(d.test(), d.disk, 1<<30)
	case 3, 4:
		d.restarts++
		d.reopen()

	case 5:
		var b bytes.Buffer
		if _, err := d.leaderNode().Backup(ctx, &b); err != nil {
			d.t.Fatal(err)
		}
		if err := d.leaderNode().Restore(ctx, &b); err != nil {
			d.t.Logf("restore: %v", err)
		}

	case 6:
		if err := d.leaderNode().Snapshot(); err != nil {
			d.t.Logf("snapshot: %v", err)
		}
	default:
		for range d.rnd.IntN(150) {
			url := "http://a/" + strings.Repeat("x", d.rnd.IntN(1+d.rnd.IntN(20_000)))
			if _, err := d.leaderNode().Propose(ctx, service(numbered("s", d.rnd.IntN(100)), url)); err != nil {
				d.t.Logf("proposal: %v", err)
			}
		}
	}
}

// reopen restarts the node with the small disk. Without space for a snapshot it stays closed.
func (d *smallDisks) reopen() {
	d.t.Helper()
	if !d.closed {
		stop(d.t, d.nodes[2])
	}

	n := New(d.cfgs[2])
	err := n.Open(d.t.Context())
	d.closed = err != nil
	switch {
	case err == nil:
		d.nodes[2] = n
	case !state.IsDiskFull(err) && !strings.Contains(err.Error(), "no space"):
		d.t.Fatal(err)
	default:
		stop(d.t, n)
	}
}

// leaderNode is the leader, which is never the one with the small disk.
func (d *smallDisks) leaderNode() (n *Node) {
	d.t.Helper()
	d.eventually("have a leader with space", func() bool {
		for _, n = range d.nodes[:2] {
			if n.Status().Role == Leader {
				return true
			}
		}
		if !d.closed && d.nodes[2].Status().Role == Leader {
			if err := d.nodes[2].Transfer(d.t.Context(), ""); err != nil {
				d.t.Logf("transfer: %v", err)
			}
		}
		return false
	})

	return n
}

// check holds that the state was never another one, and never thrown away.
func (d *smallDisks) check() {
	d.t.Helper()
	for _, e := range d.logs.All() {
		for _, wrong := range []string{
			"this node's state has diverged from the cluster",
			"rebuilding the state",
			"applying log entries that were skipped",
		} {
			if strings.Contains(e.Message, wrong) {
				d.t.Fatalf("the log says %q %v, want the state intact despite the full disk", e.Message, e.ContextMap())
			}
		}
	}
}
