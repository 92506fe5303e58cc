package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/disk"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// raftNode is the part of an open store that can be restarted without closing any file: raft, its transport and their
// goroutines.
type raftNode struct {
	store          *store
	raft           *raft.Raft
	logFile        *disk.Log // nil if Config.Memory is set
	retryingLog    *disk.RetryingStore
	logs           *disk.LogCache
	commitNotices  commitNotices
	transport      raft.Transport
	address        raft.ServerAddress // where others reach this node, or [standaloneAddress]
	port           *peer.Port         // nil if standalone
	hasClusterPort bool               // false if standalone

	stopping atomic.Bool
	submitMu sync.RWMutex    // read-locked during calls of runUnlessStopping, which drainProposals waits for
	ctx      context.Context // canceled when the raftNode is stopped
	cancel   context.CancelFunc
	wg       sync.WaitGroup
	ended    chan struct{} // closed when raft and all goroutines have exited
	endOnce  sync.Once

	raftExited chan struct{} // closed when raft has exited
	stopOnce   sync.Once

	readyAsLeader chan struct{} // closed once this node, as leader, has first applied its whole log
	readyOnce     sync.Once

	// hasLed is true once this node has been leader, so that it no longer needs the short startup timeouts.
	hasLed       atomic.Bool
	settledTerm  atomic.Uint64             // the last term in which this node, as leader, applied all earlier entries
	transferring atomic.Bool               // a leadership transfer is in progress
	stuckSince   atomic.Pointer[time.Time] // when raft began to reject proposals because of a transfer, or nil
	restarting   atomic.Bool               // a restart for a stuck transfer has begun
}

// startRaftNode starts raft and its background loops on ep's port. If c is nil, the node is standalone and uses an
// in-memory transport.
func (s *store) startRaftNode(c *Cluster, ep endpoint) (*raftNode, error) {
	members, err := s.startingMembers(c, ep)
	if err != nil {
		return nil, err
	}

	rn := s.newRaftNode(c, ep)
	if err := rn.start(c, members); err != nil {
		return nil, errors.Join(err, rn.shutdown())
	}
	return rn, nil
}

// startingMembers returns the raft configuration with which the node starts, and cancels an interrupted recovery. A new
// node forms a cluster of its own, unless it has a cluster to join, or has promised to join one.
func (s *store) startingMembers(c *Cluster, ep endpoint) (raft.Configuration, error) {
	members, err := s.configuration()
	if err != nil {
		return raft.Configuration{}, err
	}
	s.cancelInterruptedRecovery(members.Servers)

	if len(members.Servers) == 0 && c.bootstrapsAlone() && s.membership.boundClusterID() == "" {
		return s.bootstrapAlone(cmp.Or(ep.address, string(standaloneAddress)))
	}
	return members, nil
}

// newRaftNode returns a node with its log and transport, but without raft. The caller must shut it down.
func (s *store) newRaftNode(c *Cluster, ep endpoint) *raftNode {
	rn := &raftNode{
		store:          s,
		logFile:        s.logFile,
		address:        raft.ServerAddress(ep.address),
		port:           ep.port,
		hasClusterPort: c != nil,
		readyAsLeader:  make(chan struct{}),
		ended:          make(chan struct{}),
		raftExited:     make(chan struct{}),
	}
	rn.ctx, rn.cancel = context.WithCancel(context.Background())
	rn.retryingLog = s.newRetryingStore(rn.ctx.Done())
	rn.logs = disk.NewLogCache(rn.retryingLog)
	rn.commitNotices.wake = make(chan struct{}, 1)

	if c == nil {
		rn.address = standaloneAddress
		_, inmem := raft.NewInmemTransport(standaloneAddress)
		rn.transport = &loopback{InmemTransport: inmem, starting: rn.retryingLog.EnableRetries}
	} else {
		rn.transport = rn.newClusterTransport()
	}
	return rn
}

// start starts raft, makes rn the store's current node, and starts its background loops.
func (rn *raftNode) start(c *Cluster, members raft.Configuration) error {
	notify := make(chan bool, 16)
	settings := rn.raftConfig(c, members)
	settings.NotifyCh = notify
	r, err := newRaft(settings, &fsm{rn}, rn.logs, rn.retryingLog, rn.store.snaps, rn.transport)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	rn.raft = r
	if err := rn.checkLogIsOwn(); err != nil {
		return err
	}

	observations := make(chan raft.Observation, 16)
	const blocking = false // drop observations if the channel is full
	r.RegisterObserver(raft.NewObserver(observations, blocking, isLeaderOrStateChange))
	rn.store.raftNode.Store(rn)

	rn.wg.Go(func() { rn.followLeadership(notify, observations) })
	rn.startLoops()
	return nil
}

func isLeaderOrStateChange(o *raft.Observation) bool {
	_, isLeaderChange := o.Data.(raft.LeaderObservation)
	_, isStateChange := o.Data.(raft.RaftState)
	return isLeaderChange || isStateChange
}

// newClusterTransport returns the transport through which raft reaches other nodes, on the node's cluster port.
func (rn *raftNode) newClusterTransport() raft.Transport {
	s := rn.store
	return wire.New(wire.Options{
		Port:           rn.port.Raft(),
		Advertise:      rn.address,
		Addresses:      &s.addresses,
		Self:           s.id,
		Cluster:        s.membership.boundClusterID,
		OnForeignPeer:  s.logForeignPeer,
		MayLead:        rn.mayLead,
		OnRaftStarting: rn.retryingLog.EnableRetries,
		CheckStalled:   rn.retryingLog.Stalled,
		CheckLink:      s.cfg.checkLink,
		Done:           rn.ctx.Done(),
		Logger:         newLogger(s.cfg.Logger),
	})
}

// startLoops starts the background loops that run whether or not this node leads.
func (rn *raftNode) startLoops() {
	rn.startLoop(rn.maintainLog)
	if !rn.hasClusterPort {
		return
	}

	rn.startLoop(rn.logLeaderChanges)
	rn.startLoop(rn.sendCommitNotices)
	rn.startLoop(rn.forgetFormerMembers)
	if !rn.store.cfg.noBackgroundTasks {
		rn.startLoop(rn.store.membership.maintainMembership)
		rn.startLoop(rn.store.trackCommitIndex)
	}
}

// leaderTasks returns the leader's background loops. Their context is done when leadership is lost.
func (rn *raftNode) leaderTasks() []func(ctx context.Context) {
	if rn.hasClusterPort {
		return []func(context.Context){
			rn.store.membership.autopilot.runAsLeader,
			rn.store.membership.autopilot.yieldIfUnreachable,
			rn.store.restorer.runPartCleanup,
			rn.store.runExpiry,
		}
	}
	return []func(context.Context){
		rn.store.membership.autopilot.runAsStandaloneLeader, rn.store.restorer.runPartCleanup, rn.store.runExpiry,
	}
}

// startLoop runs f in a goroutine until rn is stopped. f must return when its context is done.
func (rn *raftNode) startLoop(f func(ctx context.Context)) { rn.wg.Go(func() { f(rn.ctx) }) }

// raftConfig returns raft's options. A sole voter needs no other votes, so it starts with half the usual election
// timeout, or with soloTimeout if it is standalone.
func (rn *raftNode) raftConfig(c *Cluster, servers raft.Configuration) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = rn.store.id()

	usualTimeout := rn.store.cfg.timing.electionTimeout
	conf.HeartbeatTimeout = usualTimeout
	conf.ElectionTimeout = usualTimeout
	conf.LeaderLeaseTimeout = usualTimeout / 2
	if rn.store.isSoleVoter(servers) {
		conf.HeartbeatTimeout = usualTimeout / 2
		conf.ElectionTimeout = usualTimeout / 2
		if c == nil {
			conf.HeartbeatTimeout = soloTimeout
			conf.ElectionTimeout = soloTimeout
			conf.LeaderLeaseTimeout = soloLease
		}
	}

	conf.CommitTimeout = commitTimeout
	conf.BatchApplyCh = true
	conf.ShutdownOnRemove = false
	conf.TrailingLogs = maxTrailingLogs
	conf.SnapshotInterval = snapshotInterval
	conf.SnapshotThreshold = rn.store.cfg.SnapshotEntries
	conf.NoSnapshotRestoreOnStart = true // openFiles has already restored the snapshot if needed
	conf.NoLegacyTelemetry = true
	conf.Logger = newLogger(rn.store.cfg.Logger)
	return conf
}

// newRaft calls raft.NewRaft and converts a panic into an error.
func newRaft(
	conf *raft.Config,
	f raft.FSM,
	logs raft.LogStore,
	stable raft.StableStore,
	snaps raft.SnapshotStore,
	trans raft.Transport,
) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			r, err = nil, fmt.Errorf("%v", p)
		}
	}()
	return raft.NewRaft(conf, f, logs, stable, snaps, trans)
}

// knownLeader returns the known leader's address and ID, or empty values while this node is a candidate in an election.
// Raft's own value can be stale then: if a heartbeat arrives during a leadership transfer to this server, raft reports
// the previous leader until the election ends.
func (rn *raftNode) knownLeader() (raft.ServerAddress, raft.ServerID) {
	if rn.raft.State() == raft.Candidate {
		return "", ""
	}
	return rn.raft.LeaderWithID()
}

// servers returns the servers of the latest configuration.
func (rn *raftNode) servers() []raft.Server {
	future := rn.raft.GetConfiguration()
	if future.Error() != nil {
		return nil
	}
	return future.Configuration().Servers
}

// checkLogIsOwn returns an error if this node is standalone and its raft configuration lists only another server, which
// means that the log belongs to that server.
func (rn *raftNode) checkLogIsOwn() error {
	servers := rn.servers()
	if len(servers) == 1 && servers[0].ID != rn.store.id() && !rn.hasClusterPort {
		return fmt.Errorf(
			"the log is that of server %s, and this directory is that of server %s: they do not belong together",
			servers[0].ID,
			rn.store.id(),
		)
	}
	return nil
}

// followLeadership publishes leader changes and runs the leader tasks while this node leads. It must keep draining
// notify, because raft blocks when the channel is full.
func (rn *raftNode) followLeadership(notify <-chan bool, observations <-chan raft.Observation) {
	var tasks sync.WaitGroup
	stopTasks := context.CancelFunc(func() {})
	defer func() {
		stopTasks()
		tasks.Wait()
		rn.store.leadership.set(leader{})
	}()

	previous := leader{}
	for {
		current := rn.currentLeader()
		if current != previous {
			stopTasks()
			rn.store.leadership.set(current)
			if current.isSelf {
				rn.hasLed.Store(true)
				wake(rn.store.snapshotStats.wake) // maintainLog restores the usual timeouts
				var ctx context.Context
				ctx, stopTasks = context.WithCancel(rn.ctx)
				tasks.Go(func() { rn.runLeader(ctx) })
			}
			previous = current
		}

		select {
		case <-notify:
		case <-observations:
		case <-rn.ctx.Done():
			stopTasks()
			return
		}
	}
}

// currentLeader returns the current leader according to raft.
func (rn *raftNode) currentLeader() leader {
	if rn.raft.State() == raft.Leader {
		return leader{isSelf: true, id: rn.store.id(), term: rn.raft.CurrentTerm()}
	}
	address, id := rn.knownLeader()
	if id == "" || id == rn.store.id() {
		return leader{}
	}
	return leader{id: id, address: string(rn.store.addresses.LatestOr(id, address))}
}

// sleepUnlessDone waits for d. It returns false if ctx is done first.
func sleepUnlessDone(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-ctx.Done():
		return false
	}
}

// loopback is the transport of a standalone node.
type loopback struct {
	*raft.InmemTransport
	starting func()
}

// SetHeartbeatHandler implements raft.Transport. Raft calls this method just before starting its goroutines, which
// panic on storage errors. So this is where t.starting enables the retries of [disk.RetryingStore].
func (t *loopback) SetHeartbeatHandler(handler func(raft.RPC)) {
	t.InmemTransport.SetHeartbeatHandler(handler)
	t.starting()
}

// standaloneAddress is the address of a standalone node. Nothing listens there; a node that joins others gets a real
// one.
const standaloneAddress raft.ServerAddress = "local"
