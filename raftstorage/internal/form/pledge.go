package form

import (
	"cmp"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/lib/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// File is the name of the file that stores a server's [Promises].
const File = "pledge"

// Server is a participant in a bootstrap.
type Server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Proposal is a cluster that is to be formed. Only the proposer ever bootstraps it, and only when all of its servers
// have promised to join no other cluster.
type Proposal struct {
	// Cluster is the id that the cluster will have.
	Cluster string `json:"cluster"`
	// Proposer is the id of the server that made the proposal.
	Proposer string `json:"proposer"`
	// Number is the proposer's sequence number. A proposal replaces the same proposer's earlier proposals.
	Number uint64 `json:"number"`
	// Servers lists all members of the proposed cluster, including the proposer, sorted by ID.
	Servers []Server `json:"servers"`
}

func (p *Proposal) findServer(id string) (Server, bool) {
	i := slices.IndexFunc(p.Servers, func(s Server) bool { return s.ID == id })
	if i < 0 {
		return Server{}, false
	}
	return p.Servers[i], true
}

// Promises records which cluster a server has committed to form, join or recover. It is persisted, so that the server
// cannot commit to a second cluster after a restart.
type Promises struct {
	// Number is the number of this server's last proposal.
	Number uint64 `json:"number,omitempty"`
	// Promised is the proposal that this server has agreed to, or nil.
	Promised *Proposal `json:"promised,omitempty"`
	// Joining is the id of the cluster that this server has asked to join, or "".
	Joining string `json:"joining,omitempty"`
	// Dropping is true while this server discards its own one-node cluster.
	Dropping bool `json:"dropping,omitempty"`
	// Recovering is the new cluster ID of a pending recovery, or "".
	Recovering string `json:"recovering,omitempty"`
}

// Cluster returns the ID of the cluster that these promises commit the server to, or "".
func (v Promises) Cluster() string {
	switch {
	case v.Recovering != "":
		return v.Recovering
	case v.Joining != "":
		return v.Joining
	case v.Promised != nil:
		return v.Promised.Cluster
	}
	return ""
}

// Pledge stores a server's [Promises]. Each change is synced to disk before a peer learns of it.
type Pledge struct {
	path string // empty if the promises are kept only in memory

	mu             sync.Mutex
	promises       Promises
	requiredLevel  int    // see pledge_level.go
	begunClusterID string // cluster ID passed to Begin; its proposal can no longer be withdrawn
}

// Open reads a server's promises from path, if the file exists. If path is "", promises are kept only in memory.
func Open(path string) (*Pledge, error) {
	p := &Pledge{path: path}
	if path == "" {
		return p, nil
	}

	data, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return p, nil
	}
	if err == nil {
		p.requiredLevel, data = cutLevelLine(data)
		err = json.Unmarshal(data, &p.promises)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return p, nil
}

// Promises returns the current promises.
func (p *Pledge) Promises() Promises {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.promises
}

// BoundClusterID returns the ID of the cluster that this server is in or has promised to join, or "". id is the cluster
// ID in the server's state. While a recovery is pending, it returns the recovery's new ID instead of id.
func (p *Pledge) BoundClusterID(id string) string {
	v := p.Promises()
	return cmp.Or(v.Recovering, id, v.Cluster())
}

// Change updates the promises with fn and persists them. If fn fails, nothing changes and its error is returned.
func (p *Pledge) Change(fn func(*Promises) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()

	next := p.promises
	if err := fn(&next); err != nil {
		return err
	}

	if err := p.write(next, p.requiredLevel); err != nil {
		return err
	}
	p.promises = next
	return nil
}

// write durably replaces the file, if there is one. The caller holds p.mu.
func (p *Pledge) write(promises Promises, requiredLevel int) error {
	if p.path == "" {
		return nil
	}

	data, err := json.Marshal(promises)
	if err == nil {
		const syncToDisk = true
		err = atomicfile.Write(p.path, fmt.Appendf(levelLine(requiredLevel), "%s\n", data), syncToDisk)
	}
	if err != nil {
		return fmt.Errorf("write %s: %w", p.path, err)
	}
	return nil
}

// promise records that this server will join the proposed cluster. It returns a conflict error if the server has
// committed to another cluster, unless this is a newer proposal by the same proposer.
func (p *Pledge) promise(proposal Proposal) error {
	return p.Change(func(v *Promises) error {
		if v.Joining != "" {
			return resource.Errorf(resource.Conflict, "this server is joining cluster %s", v.Joining)
		}

		previous := v.Promised
		promisedAnother := previous != nil && previous.Cluster != proposal.Cluster
		supersedes := previous != nil && previous.Proposer == proposal.Proposer && proposal.Number > previous.Number
		if promisedAnother && !supersedes {
			return resource.Errorf(
				resource.Conflict, "this server has promised %s to form another cluster", previous.Proposer,
			)
		}

		v.Promised = &proposal
		return nil
	})
}

// propose creates this server's next proposal, and records the server's own promise to join it.
func (p *Pledge) propose(self string, servers []Server) (proposal Proposal, err error) {
	err = p.Change(func(v *Promises) error {
		if bound := v.Cluster(); bound != "" {
			return fmt.Errorf("this server is bound to cluster %s", bound)
		}
		v.Number++
		proposal = Proposal{Cluster: NewID(), Proposer: self, Number: v.Number, Servers: servers}
		v.Promised = &proposal
		return nil
	})
	return proposal, err
}

// Begin calls fn to bootstrap the cluster that this server proposed. It fails if the proposal was withdrawn. Once fn
// has been called, the proposal can no longer be withdrawn, because even a failed fn may have written part of the
// bootstrap.
func (p *Pledge) Begin(cluster string, fn func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if promised := p.promises.Promised; promised == nil || promised.Cluster != cluster {
		return fmt.Errorf("the proposal of cluster %s was abandoned", cluster)
	}
	p.begunClusterID = cluster
	return fn()
}

// release drops this server's promise to join cluster, whose proposal is being withdrawn. It fails if this server has
// already begun to bootstrap that cluster.
func (p *Pledge) release(cluster string) error {
	if promised := p.Promises().Promised; promised == nil || promised.Cluster != cluster {
		return nil
	}

	return p.Change(func(v *Promises) error {
		if p.begunClusterID == cluster {
			return fmt.Errorf("cluster %s is being bootstrapped", cluster)
		}
		if v.Promised != nil && v.Promised.Cluster == cluster {
			v.Promised = nil
		}
		return nil
	})
}

// PromiseToJoin durably records that this server is about to join cluster. It fails if the server has committed to
// another one.
func (p *Pledge) PromiseToJoin(cluster string) error {
	v := p.Promises()
	if v.Joining == cluster || (v.Promised != nil && v.Promised.Cluster == cluster) {
		return nil
	}

	return p.Change(func(v *Promises) error {
		if bound := v.Cluster(); bound != "" && bound != cluster {
			return fmt.Errorf("this server is bound to cluster %s already", bound)
		}
		v.Joining = cluster
		return nil
	})
}

// CancelJoin withdraws the promise to join cluster, if there is one, for example after it has rejected this server.
func (p *Pledge) CancelJoin(cluster string) error {
	if p.Promises().Joining != cluster {
		return nil
	}
	return p.Change(func(v *Promises) error { v.Joining = ""; return nil })
}

// ForgetRecovery clears Promises.Recovering, for a recovery that was interrupted before it changed the raft log. The
// field is cleared in memory even if writing the file fails.
func (p *Pledge) ForgetRecovery() error {
	err := p.Change(func(v *Promises) error { v.Recovering = ""; return nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.promises.Recovering = ""
	return err
}

// Clear clears all promises once the server is in its cluster.
func (p *Pledge) Clear() error {
	if v := p.Promises(); v.Cluster() == "" {
		return nil
	}
	return p.Change(func(v *Promises) error {
		*v = Promises{Number: v.Number}
		return nil
	})
}

// NewID returns a new cluster ID, a random UUID.
func NewID() string {
	b := make([]byte, 16)
	rand.Read(b)            //nolint:errcheck // never fails, by contract
	b[6] = b[6]&0x0f | 0x40 // version 4
	b[8] = b[8]&0x3f | 0x80 // variant of RFC 9562
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
