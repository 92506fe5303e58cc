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
	before := n.cluster
	opening := n.attempt
	s := n.store
	n.cluster = c
	n.mu.Unlock()
	if opening != nil {
		<-opening.done
		n.mu.Lock()
		s = n.store
		n.mu.Unlock()
	}
	if s == nil {
		return nil
	}
	if err := s.configure(c); err != nil {
		n.mu.Lock()
		n.cluster = before
		n.mu.Unlock()
		return err
	}
	return nil
}

// place is this node's cluster port, credentials and advertised address. It is zero on a standalone node.
type place struct {
	port    *peer.Port
	cred    *peer.Credentials
	address string
}

// samePlace reports whether a and b have the same addresses and cluster name, so that switching between them does not
// require restarting raft.
func samePlace(a, b *Cluster) bool {
	if a == nil || b == nil {
		return a == b
	}
	return a.Listen == b.Listen && a.Advertise == b.Advertise && a.Name == b.Name
}

// open opens the cluster port for c. old is the previous configuration, and was holds the port and credentials that
// were opened for it. If the listen address and cluster name are unchanged, open reuses them.
func (s *store) open(c *Cluster, old *Cluster, was place) (p place, err error) {
	if c == nil {
		return place{}, nil
	}
	unchanged := old != nil && old.Listen == c.Listen && old.Name == c.Name
	if unchanged && was.port != nil {
		p = was
		err = trust(p.cred, c)
	} else {
		p.port, p.cred, err = s.listen(c)
	}
	if err != nil {
		return place{}, err
	}
	if p.address, err = advertise(c, p.port.Addr()); err != nil {
		return place{}, errors.Join(err, p.leave(was))
	}
	return p, nil
}

// leave closes p's port, unless the next configuration reuses it.
func (p place) leave(next place) error {
	if p.port == nil || p.port == next.port {
		return nil
	}
	return p.port.Close()
}

// configure applies c. On an error the previous configuration stays in effect.
func (s *store) configure(c *Cluster) error {
	if !s.lockConfiguring() {
		return closedError()
	}
	defer s.configuring.Unlock()
	old := s.cluster.Load()
	err := s.change(c)
	if err != nil && old != nil && s.place.cred != nil {
		err = errors.Join(err, trust(s.place.cred, old)) // roll back the secrets too
	}
	if err != nil {
		s.revive(err)
	}
	return err
}

// change switches to the cluster configuration c, and restarts raft if an address or the cluster name has changed. On
// failure, it tries to resume with the previous configuration. The caller holds s.configuring.
func (s *store) change(c *Cluster) error {
	if s.membership.isReplaced() {
		s.cluster.Store(c) // this process has lost its server ID, so raft must stay stopped
		return nil
	}
	old := s.cluster.Load()
	was := s.place
	if samePlace(old, c) && s.runs() {
		if c != nil {
			if err := trust(was.cred, c); err != nil {
				return err
			}
		}
		s.cluster.Store(c)
		return nil
	}
	next, err := s.open(c, old, was)
	gone := false
	if err != nil && was.port != nil && c != nil && portOf(was.port.Addr().String()) == portOf(c.Listen) {
		// Our old listener still holds the port number, so close it and try again.
		if err := s.stopMember(); err != nil {
			return err
		}
		gone = true
		err = was.port.Close()
		if err == nil {
			next, err = s.open(c, nil, place{})
		}
	}
	if err == nil && !gone {
		if err = s.stopMember(); err != nil {
			return errors.Join(err, next.leave(was))
		}
	}
	if err == nil {
		if err = s.start(c, next); err == nil {
			if !gone {
				s.abandon(was, next)
			}
			return nil
		}
		err = errors.Join(err, next.leave(was))
	}
	if gone {
		reopened, failed := s.open(old, nil, place{})
		if failed != nil {
			s.place = place{}
			return errors.Join(err, fmt.Errorf("and reopening the previous port failed: %w", failed))
		}
		was = reopened
	} else if s.runs() {
		return err // nothing was stopped
	}
	return errors.Join(err, s.start(old, was))
}

// abandon closes was.port unless next reuses it. An error is only logged.
func (s *store) abandon(was, next place) {
	if err := was.leave(next); err != nil {
		s.log().Warn("failed to close the previous cluster port", zap.Error(err))
	}
}

// stopMember transfers leadership and stops raft.
func (s *store) stopMember() error {
	m := s.raftNode.Load()
	if m == nil {
		return nil
	}
	if err := s.stepDown(context.Background()); err != nil {
		s.log().Warn("leadership transfer failed; the other nodes must elect a leader", zap.Error(err))
	}
	return m.end()
}

// start starts raft with the configuration c on p's port. If this node was interrupted while discarding its previous
// cluster ([data.dropCluster]), start finishes that first. It also restores the newest snapshot if the state is older,
// and opens the cluster port if p has none.
func (s *store) start(c *Cluster, p place) (err error) {
	if s.pledge.Promises().Dropping {
		err := s.clearState()
		if err == nil {
			err = s.finishDrop()
		}
		if err != nil {
			return err
		}
	}
	if err := s.restoreNewestSnapshot(); err != nil {
		return err
	}
	given := p
	if p.port == nil {
		if p, err = s.open(c, nil, place{}); err != nil {
			return err
		}
	}
	m, err := s.startMember(c, p)
	if err != nil {
		return errors.Join(err, p.leave(given))
	}
	s.cluster.Store(c)
	s.place = p
	s.standstill.Store(nil)
	s.catchUpInBackground()
	s.log().Info("the cluster is configured", zap.String("address", string(m.address)))
	return nil
}

// startNetwork opens the cluster port, unless c is nil, and starts raft. It runs once, when the store is opened.
func (s *store) startNetwork(c *Cluster) error {
	s.configuring.Lock()
	defer s.configuring.Unlock()
	p, err := s.open(c, nil, place{})
	if err != nil {
		return err
	}
	if _, err := s.startMember(c, p); err != nil {
		return errors.Join(err, p.leave(place{}))
	}
	s.place = p
	return nil
}

// restart stops raft, calls whileStopped, and starts raft again even if that call fails. The files stay open, so
// whileStopped can access the log through [store.retrying].
func (s *store) restart(whileStopped func() error) error {
	if !s.lockConfiguring() {
		return closedError()
	}
	defer s.configuring.Unlock()
	if err := s.stopMember(); err != nil {
		s.revive(err)
		return err
	}
	err := whileStopped()
	if s.membership.isReplaced() {
		return err // raft must stay stopped
	}
	if failed := s.start(s.cluster.Load(), s.place); failed != nil {
		err = errors.Join(err, failed)
		s.revive(failed)
	}
	return err
}

// runs reports whether raft has been started and not stopped.
func (s *store) runs() bool {
	m := s.raftNode.Load()
	return m != nil && m.ctx.Err() == nil
}

// broken records why raft failed to restart.
func (s *store) broken(err error) {
	why := "raft failed to restart and keeps retrying: " + err.Error()
	s.standstill.Store(&why)
}

// revive restarts raft in the background if it is stopped, and retries until that succeeds. err is the failure that
// stopped raft.
func (s *store) revive(err error) {
	if s.runs() || s.membership.isReplaced() {
		return
	}
	s.broken(err)
	if !s.reviving.CompareAndSwap(false, true) {
		return
	}
	s.runInBackground(func() {
		defer s.reviving.Store(false)
		for pause := s.cfg.timing.retry; ; pause = min(2*pause, maxRevivePause) {
			select {
			case <-time.After(pause):
			case <-s.stop:
				return
			}
			if s.reviveOnce() {
				return
			}
		}
	})
}

// reviveOnce tries to start raft and reports whether retrying can stop.
func (s *store) reviveOnce() bool {
	if !s.lockConfiguring() {
		return true
	}
	defer s.configuring.Unlock()
	m := s.raftNode.Load()
	if s.runs() || m == nil || s.membership.isReplaced() {
		return true
	}
	select {
	case <-m.ended:
	default:
		return false // the previous raft instance is still shutting down and using the log
	}
	if err := s.start(s.cluster.Load(), s.place); err != nil {
		s.broken(err)
		s.log().Error("failed to restart raft; retrying", zap.Error(err))
		return false
	}
	return true
}

// maxRevivePause caps the backoff between restart attempts.
const maxRevivePause = 5 * time.Second

func portOf(listen string) string {
	_, port, _ := net.SplitHostPort(listen) // Cluster.check has validated the address
	return port
}
