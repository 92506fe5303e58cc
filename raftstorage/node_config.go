package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/lock"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Config says where a node keeps its data.
type Config struct {
	// Dir is the data directory. It is created with mode 0700, and belongs to one process.
	Dir string
	// Memory disables persistence: the log is in memory and the state in a private temporary directory that is removed
	// by Close. Dir is ignored then.
	Memory bool
	// Cluster makes the node a cluster member. If it is nil, the node is standalone and opens no port. See
	// [Node.Configure].
	Cluster *Cluster
	// Logger returns the logger. It is called for every message, so that a node that outlives a config reload uses the
	// new one. Default: no logging.
	Logger func() *zap.Logger
	// Applied, if set, is called with the time that each batch of entries took to apply. Raft applies nothing more
	// until the call returns.
	Applied func(took time.Duration)
	// Exiting, if set, reports whether the process has begun to shut down. The node still votes while the process
	// finishes its requests, but tells its peers, so that a rollout does not count on that vote.
	Exiting func() bool
	// Told holds the handlers for [Node.Tell] messages, by subject. They may be called concurrently.
	Told map[string]func(from string, message []byte) error
	// Asked holds the handlers for [Node.Ask] requests, by subject. Both the question and the result are sent as JSON.
	Asked map[string]func(ctx context.Context, question []byte) (any, error)
	// BackupUsage, if set, adds records to each backup, for counts that bypass the log.
	BackupUsage func(add func(record []byte) error) error
	// RestoreUsage, if set, gets each of those records after a restore, on the node that has run [Node.Restore].
	RestoreUsage func(record []byte) error
	// SnapshotEntries is the number of log entries between snapshots. Default: 8,192.
	SnapshotEntries uint64
	// SnapshotBytes is how many bytes the log must grow by to trigger a snapshot. If the state is larger than this, the
	// log must grow by the size of the state instead. Default: 64 MiB.
	SnapshotBytes int64

	// skew is added to this node's clock in tests.
	skew time.Duration
	// compactSize is the size above which raft.db is compacted.
	compactSize int64
	// injectFaults wraps the log and stable stores, to inject faults in tests.
	injectFaults func(raft.LogStore, raft.StableStore) (raft.LogStore, raft.StableStore)
	// checkLink simulates partitions in tests by returning an error for unreachable addresses.
	checkLink func(address string) error
	// noBackgroundTasks disables joining, periodic status reports and the leader's background tasks in tests.
	noBackgroundTasks bool
	// level overrides the supported feature level in tests.
	level int
	// timing overrides defaultTiming in tests.
	timing *timing
	// locks overrides the lock session timing in tests.
	locks *lock.Timing
}

// timing holds the durations that tests shorten.
type timing struct {
	openTimeout         time.Duration // overall timeout of Open
	catchUpTimeout      time.Duration // how long Open waits for the state to catch up with the log
	leaderWait          time.Duration // how long a proposal waits for a leader
	proposeTimeout      time.Duration // overall timeout of a proposal
	drainTimeout        time.Duration // how long Close waits for running proposals
	shutdownTimeout     time.Duration // how long Close waits for raft
	minSnapshotInterval time.Duration // minimum interval between size-triggered snapshots
	retryBackoff        time.Duration // initial backoff after a failed write; grows up to 100-fold
	electionTimeout     time.Duration
	joinWait            time.Duration // how long an Open waits for a cluster to admit this node
	localApplyWait      time.Duration // how long a forwarded proposal waits to be applied here
	stallTimeout        time.Duration // a log write this slow makes the leader give up leadership
	members             memberTiming
}

func defaultTiming() *timing {
	return &timing{
		openTimeout:         10 * time.Minute,
		catchUpTimeout:      20 * time.Second,
		leaderWait:          5 * time.Second,
		proposeTimeout:      10 * time.Second,
		drainTimeout:        2 * time.Second,
		shutdownTimeout:     10 * time.Second,
		minSnapshotInterval: 30 * time.Second,
		retryBackoff:        50 * time.Millisecond,
		electionTimeout:     time.Second,
		joinWait:            5 * time.Second,
		localApplyWait:      2 * time.Second,
		stallTimeout:        5 * time.Second,
		members:             defaultMemberTiming(),
	}
}

// Raft timeouts. A standalone node has no peers to wait for, so it starts with soloTimeout and soloLease to elect
// itself quickly. Once it leads, [raftNode.updateRaftSettings] restores the usual heartbeat and election timeouts. The
// lease stays short, because raft cannot reload that setting.
const (
	soloTimeout   = 10 * time.Millisecond
	soloLease     = 5 * time.Millisecond
	commitTimeout = 20 * time.Millisecond
)

// Bounds of the exponential retry backoff.
const (
	retryPause    = 10 * time.Millisecond
	maxRetryPause = 250 * time.Millisecond
)

// memberCatchUpTimeout is how long Open waits for the log to be applied in a multi-node cluster, where there may be no
// leader to confirm the commit index.
const memberCatchUpTimeout = 2 * time.Second

// transferTimeout bounds one leadership transfer.
const transferTimeout = 3 * time.Second

// Limits on proposals in flight, which can arrive faster than raft accepts them.
const (
	maxInFlight      = 1024
	maxInFlightBytes = 64 << 20
)

// Limits on how much of the log is kept after a snapshot, so that lagging followers can catch up.
const (
	trailingBytes   = 64 << 20
	minTrailingLogs = 256
	maxTrailingLogs = 10_240
)

// snapshotInterval is how often raft checks whether the log has enough new entries for a snapshot.
const snapshotInterval = 30 * time.Second

// Names in the data directory.
const (
	serverIDFile   = "server-id"
	clusterIDFile  = "cluster-id"
	joiningFile    = "joining"     // exists while a node without a log waits to be admitted
	catchingUpFile = "catching-up" // exists until a joining node has caught up
	rebuildingFile = "rebuilding"  // exists until a lost state has been fully rebuilt
	repairingFile  = "repairing"   // exists once a node has left its cluster to replace its files
)

func (c Config) withDefaults() Config {
	c.Cluster = c.Cluster.withDefaults()
	if c.Logger == nil {
		nop := zap.NewNop()
		c.Logger = func() *zap.Logger { return nop }
	}
	if c.Applied == nil {
		c.Applied = func(time.Duration) {}
	}

	c.SnapshotEntries = cmp.Or(c.SnapshotEntries, 8192)
	c.SnapshotBytes = cmp.Or(c.SnapshotBytes, 64<<20)
	c.compactSize = cmp.Or(c.compactSize, disk.CompactSize)
	if c.timing == nil {
		c.timing = defaultTiming()
	}
	return c
}

// check validates the configuration. It does no I/O.
func (c Config) check() error {
	if err := c.Cluster.Check(); err != nil {
		return err
	}
	if !c.Memory && c.Dir == "" {
		return errors.New("raft storage: no data directory is set")
	}
	return nil
}

func (c Config) path(name string) string { return filepath.Join(c.Dir, name) }

func (c Config) dir() disk.Dir {
	return disk.Dir{Path: c.Dir, Logger: c.Logger, CompactSize: c.compactSize}
}

// Check validates c without I/O, as [Node.Configure] does before it changes anything. A nil Cluster is valid.
func (c *Cluster) Check() error {
	if c == nil {
		return nil
	}

	withDefaults := c.withDefaults()
	if err := peer.CheckName(withDefaults.Name); err != nil {
		return fmt.Errorf("cluster: name: %w", err)
	}
	if err := withDefaults.check(); err != nil {
		return err
	}

	for _, entry := range withDefaults.Join {
		if err := CheckJoin(entry); err != nil {
			return fmt.Errorf("cluster: %w", err)
		}
	}
	return withDefaults.checkAdvertise()
}

// checkAdvertise rejects an advertised address that peers could not connect to, such as 0.0.0.0, or a loopback address
// while the node listens on others.
func (c *Cluster) checkAdvertise() error {
	if c.Advertise == "" {
		return nil
	}

	host := c.Advertise
	if net.ParseIP(host) == nil { // a bare IP address is not split: IPv6 needs brackets only before a port
		var err error
		if host, _, err = splitAddress(c.Advertise); err != nil {
			return fmt.Errorf(
				"cluster: advertise %q must be the host, or host:port, where other nodes reach this one: %w",
				c.Advertise,
				err,
			)
		}
	}

	listenHost, _, listenErr := net.SplitHostPort(c.Listen)
	ip := net.ParseIP(host)
	switch {
	case ip != nil && ip.IsUnspecified():
		return fmt.Errorf(
			"cluster: advertise %s is not an address that other nodes can connect to: use one of this machine's",
			c.Advertise,
		)
	case isLoopback(host) && (listenErr != nil || !isLoopback(listenHost)):
		return fmt.Errorf(
			"cluster: advertise %s is reachable from this machine only, but listen %s is not a loopback address: advertise an address that the other nodes can reach, or listen on loopback",
			c.Advertise,
			c.Listen,
		)
	}
	return nil
}
