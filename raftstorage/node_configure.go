package raftstorage

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Configure replaces the node's cluster configuration; nil makes it standalone. It may be called before Open or while
// the store is open, and does not close it: secrets, the join list and the like change in place, and an address change
// restarts raft. On an error, such as a port in use, the node keeps its previous configuration.
func (n *Node) Configure(c *Cluster) error {
	c = c.withDefaults()
	if err := c.Check(); err != nil {
		return err
	}

	n.configureMu.Lock()
	defer n.configureMu.Unlock()

	n.mu.Lock()
	if n.closing {
		n.mu.Unlock()
		return closedError()
	}
	previous := n.cluster
	opening := n.pendingOpen
	s := n.store
	n.cluster = c
	n.mu.Unlock()

	// An Open that is under way may still use the previous configuration, so wait for it and then apply c.
	if opening != nil {
		<-opening.done
		n.mu.Lock()
		s = n.store
		n.mu.Unlock()
	}
	if s == nil {
		return nil // the store is not open, and Open will use c
	}

	if err := s.configure(c); err != nil {
		n.mu.Lock()
		n.cluster = previous
		n.mu.Unlock()
		return err
	}
	return nil
}

// endpoint is this node's cluster port, credentials and advertised address. It is zero on a standalone node.
type endpoint struct {
	port    *peer.Port
	cred    *peer.Credentials
	address string
}

// sameEndpoint reports whether a and b have the same addresses and cluster name, so that switching between them does
// not require restarting raft.
func sameEndpoint(a, b *Cluster) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Listen == b.Listen && a.Advertise == b.Advertise && a.Name == b.Name
}

// openEndpoint opens the cluster port for c. old is the previous configuration, and oldEndpoint holds the port and
// credentials that were opened for it. They are reused if the listen address and cluster name are unchanged.
func (s *store) openEndpoint(c *Cluster, old *Cluster, oldEndpoint endpoint) (ep endpoint, err error) {
	if c == nil {
		return endpoint{}, nil
	}

	unchanged := old != nil && old.Listen == c.Listen && old.Name == c.Name
	if unchanged && oldEndpoint.port != nil {
		ep = oldEndpoint
		err = applyCredentials(ep.cred, c)
	} else {
		ep.port, ep.cred, err = s.listen(c)
	}
	if err != nil {
		return endpoint{}, err
	}

	if ep.address, err = advertisedAddress(c, ep.port.Addr()); err != nil {
		return endpoint{}, errors.Join(err, ep.closeUnlessReused(oldEndpoint))
	}
	return ep, nil
}

// closeUnlessReused closes the endpoint's port, unless next has the same one.
func (ep endpoint) closeUnlessReused(next endpoint) error {
	if ep.port == nil || ep.port == next.port {
		return nil
	}
	return ep.port.Close()
}

// configure applies c. On an error the previous configuration stays in effect.
func (s *store) configure(c *Cluster) error {
	if !s.lockConfigureIfOpen() {
		return closedError()
	}
	defer s.configureMu.Unlock()

	old := s.cluster.Load()
	err := s.switchConfig(c)
	if err != nil && old != nil && s.endpoint.cred != nil {
		err = errors.Join(err, applyCredentials(s.endpoint.cred, old)) // roll back the secrets too
	}
	if err != nil {
		s.keepRestartingRaft(err)
	}
	return err
}

// switchConfig switches to the cluster configuration c, and restarts raft if an address or the cluster name has
// changed. On failure, it tries to resume with the previous configuration. The caller holds s.configureMu.
func (s *store) switchConfig(c *Cluster) error {
	if s.membership.gaveUpServerID() {
		s.cluster.Store(c) // this process has lost its server ID, so raft must stay stopped
		return nil
	}

	old := s.cluster.Load()
	oldEndpoint := s.endpoint
	if sameEndpoint(old, c) && s.raftIsRunning() { // only settings that change in place differ
		if c != nil {
			if err := applyCredentials(oldEndpoint.cred, c); err != nil {
				return err
			}
		}
		s.cluster.Store(c)
		return nil
	}

	// Open the new port while raft still runs, so that a failure interrupts nothing.
	newEndpoint, err := s.openEndpoint(c, old, oldEndpoint)
	if err != nil {
		oldListenerHoldsPort := oldEndpoint.port != nil && c != nil &&
			portOf(oldEndpoint.port.Addr().String()) == portOf(c.Listen)
		if oldListenerHoldsPort {
			return s.switchOnSamePort(c, old, oldEndpoint)
		}
		return s.resumeAfterFailedSwitch(old, oldEndpoint, err)
	}

	// Move raft to the new port.
	if err := s.stopRaft(); err != nil {
		return errors.Join(err, newEndpoint.closeUnlessReused(oldEndpoint))
	}
	if err := s.startRaft(c, newEndpoint); err != nil {
		err = errors.Join(err, newEndpoint.closeUnlessReused(oldEndpoint))
		return s.resumeAfterFailedSwitch(old, oldEndpoint, err)
	}
	s.closeOldEndpoint(oldEndpoint, newEndpoint)
	return nil
}

// resumeAfterFailedSwitch starts raft with the previous configuration, whose port is still open, unless raft is still
// running. It returns switchErr, joined with any failure to start.
func (s *store) resumeAfterFailedSwitch(old *Cluster, oldEndpoint endpoint, switchErr error) error {
	if s.raftIsRunning() {
		return switchErr
	}
	return errors.Join(switchErr, s.startRaft(old, oldEndpoint))
}

// switchOnSamePort is the part of switchConfig for a configuration c that needs the port number of the old listener,
// which must therefore be closed first. On failure, it reopens the old port and resumes with the old configuration.
func (s *store) switchOnSamePort(c, old *Cluster, oldEndpoint endpoint) error {
	if err := s.stopRaft(); err != nil {
		return err
	}

	err := s.startOnFreedPort(c, oldEndpoint)
	if err == nil {
		return nil
	}

	// The switch has failed, so go back to the previous configuration.
	reopened, reopenErr := s.openEndpoint(old, nil, endpoint{})
	if reopenErr != nil {
		s.endpoint = endpoint{}
		return errors.Join(err, fmt.Errorf("and reopening the previous port failed: %w", reopenErr))
	}
	return errors.Join(err, s.startRaft(old, reopened))
}

// startOnFreedPort closes the old port, opens that of c, and starts raft on it. After an error, the new port is closed.
func (s *store) startOnFreedPort(c *Cluster, oldEndpoint endpoint) error {
	if err := oldEndpoint.port.Close(); err != nil {
		return err
	}
	newEndpoint, err := s.openEndpoint(c, nil, endpoint{}) // nothing to reuse
	if err != nil {
		return err
	}
	if err := s.startRaft(c, newEndpoint); err != nil {
		return errors.Join(err, newEndpoint.closeUnlessReused(oldEndpoint))
	}
	return nil
}

// closeOldEndpoint closes old.port unless next reuses it. An error is only logged.
func (s *store) closeOldEndpoint(old, next endpoint) {
	if err := old.closeUnlessReused(next); err != nil {
		s.log().Warn("failed to close the previous cluster port", zap.Error(err))
	}
}

// stopRaft transfers leadership and stops raft.
func (s *store) stopRaft() error {
	rn := s.raftNode.Load()
	if rn == nil {
		return nil
	}

	if err := s.stepDown(context.Background()); err != nil {
		s.log().Warn("leadership transfer failed; the other nodes must elect a leader", zap.Error(err))
	}
	return rn.shutdown()
}

// startRaft starts raft with the configuration c on ep's port. If this node was interrupted while dropping its previous
// cluster, which discards its data ([data.dropCluster]), it finishes that first. It also restores the newest snapshot
// if the state is older, and opens the cluster port if ep has none.
func (s *store) startRaft(c *Cluster, ep endpoint) (err error) {
	if s.clusterPledge.Promises().Dropping { // stored when a drop begins, so that it survives a crash
		if err := s.clearState(); err != nil {
			return err
		}
		if err := s.finishDrop(); err != nil {
			return err
		}
	}

	if err := s.restoreNewestSnapshot(); err != nil {
		return err
	}

	callersEndpoint := ep
	if ep.port == nil {
		if ep, err = s.openEndpoint(c, nil, endpoint{}); err != nil {
			return err
		}
	}

	rn, err := s.startRaftNode(c, ep)
	if err != nil {
		return errors.Join(err, ep.closeUnlessReused(callersEndpoint))
	}

	s.cluster.Store(c)
	s.endpoint = ep
	s.stopReason.Store(nil)
	s.catchUpInBackground()
	s.log().Info("the cluster is configured", zap.String("address", string(rn.address)))
	return nil
}

// startNetwork opens the cluster port, unless c is nil, and starts raft. It runs once, when the store is opened.
func (s *store) startNetwork(ctx context.Context, c *Cluster) error {
	s.configureMu.Lock()
	defer s.configureMu.Unlock()

	ep, err := s.openEndpoint(c, nil, endpoint{})
	if err != nil {
		return err
	}

	if err := s.checkNoOutdatedMembers(ctx, c, ep.port); err != nil {
		return errors.Join(err, ep.closeUnlessReused(endpoint{}))
	}
	if _, err := s.startRaftNode(c, ep); err != nil {
		return errors.Join(err, ep.closeUnlessReused(endpoint{}))
	}
	s.endpoint = ep
	return nil
}

// restartRaft stops raft, calls whileStopped, and starts raft again even if that call fails. The files stay open, so
// whileStopped can access the log through [store.retryingLog].
func (s *store) restartRaft(whileStopped func() error) error {
	if !s.lockConfigureIfOpen() {
		return closedError()
	}
	defer s.configureMu.Unlock()

	if err := s.stopRaft(); err != nil {
		s.keepRestartingRaft(err)
		return err
	}

	err := whileStopped()
	if s.membership.gaveUpServerID() {
		return err // raft must stay stopped
	}

	if startErr := s.startRaft(s.cluster.Load(), s.endpoint); startErr != nil {
		err = errors.Join(err, startErr)
		s.keepRestartingRaft(startErr)
	}
	return err
}

// raftIsRunning reports whether raft has been started and not stopped.
func (s *store) raftIsRunning() bool {
	rn := s.raftNode.Load()
	return rn != nil && rn.ctx.Err() == nil
}

// recordRestartFailure records why raft failed to restart.
func (s *store) recordRestartFailure(err error) {
	why := "raft failed to restart and keeps retrying: " + err.Error()
	s.stopReason.Store(&why)
}

// keepRestartingRaft restarts raft in the background if it is stopped, and retries until that succeeds. err is the
// failure that stopped raft.
func (s *store) keepRestartingRaft(err error) {
	if s.raftIsRunning() || s.membership.gaveUpServerID() {
		return
	}

	s.recordRestartFailure(err)
	if !s.restartingRaft.CompareAndSwap(false, true) {
		return // another goroutine is already retrying
	}

	s.runInBackground(func() {
		defer s.restartingRaft.Store(false)
		for pause := s.cfg.timing.retryBackoff; ; pause = min(2*pause, maxRestartPause) {
			select {
			case <-time.After(pause):
			case <-s.stop:
				return
			}
			if s.tryRestartRaft() {
				return
			}
		}
	})
}

// tryRestartRaft tries to start raft and reports whether retrying can stop.
func (s *store) tryRestartRaft() bool {
	if !s.lockConfigureIfOpen() {
		return true // the store is closing
	}
	defer s.configureMu.Unlock()

	rn := s.raftNode.Load()
	if s.raftIsRunning() || rn == nil || s.membership.gaveUpServerID() {
		return true
	}

	select {
	case <-rn.ended:
	default:
		return false // the previous raft instance is still shutting down and using the log
	}

	if err := s.startRaft(s.cluster.Load(), s.endpoint); err != nil {
		s.recordRestartFailure(err)
		s.log().Error("failed to restart raft; retrying", zap.Error(err))
		return false
	}
	return true
}

// maxRestartPause caps the backoff between restart attempts.
const maxRestartPause = 5 * time.Second

func portOf(listen string) string {
	_, port, _ := net.SplitHostPort(listen) // Cluster.Check has validated the address
	return port
}
