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

	"github.com/dgate-io/caddy-dgate/internal/atomicfile"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// File is the name of the file with what a server has promised before it was in a cluster.
const File = "pledge"

// Server is one of those who are to form a cluster.
type Server struct {
	ID      string `json:"id"`
	Address string `json:"address"`
}

// Proposal is a cluster that is to be formed. Only the proposer ever begins it, and only when all
// of its servers have promised to be in no other.
type Proposal struct {
	// Cluster is the id that the cluster will have.
	Cluster string `json:"cluster"`
	// Proposer is the id of the server that made the proposal.
	Proposer string `json:"proposer"`
	// Number counts the proposals of a proposer: a later one replaces those before.
	Number uint64 `json:"number"`
	// Servers are all of them, the proposer included, by id.
	Servers []Server `json:"servers"`
}

func (p *Proposal) find(id string) (Server, bool) {
	i := slices.IndexFunc(p.Servers, func(s Server) bool { return s.ID == id })
	if i < 0 {
		return Server{}, false
	}
	return p.Servers[i], true
}

// Promises are what a server must not forget.
type Promises struct {
	// Number is that of the last proposal of its own.
	Number uint64 `json:"number,omitempty"`
	// Promised is the proposal that it has agreed to, or nil.
	Promised *Proposal `json:"promised,omitempty"`
	// Joining is the id of the cluster that it has asked to be let in, or "".
	Joining string `json:"joining,omitempty"`
	// Dropping is whether this server is forgetting the cluster that it began alone.
	Dropping bool `json:"dropping,omitempty"`
	// Recovering is the new id of the cluster that this server goes on with alone, or "".
	Recovering string `json:"recovering,omitempty"`
}

// Cluster is the id of the cluster that a server is bound to, or "".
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

// Pledge keeps the promises of a server, on the disk before anybody is told of them.
type Pledge struct {
	path string // "" in memory

	mu       sync.Mutex
	promises Promises
	begun    string // the proposal that this process begins: it is too late to give it up
}

// Open reads the promises of a server, if it has made any; with path "" they are kept in memory.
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
		err = json.Unmarshal(data, &p.promises)
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return p, nil
}

// Promises are those that count now.
func (p *Pledge) Promises() Promises {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.promises
}

// Bound is the cluster that a server is in, or has promised to be in, or "". The id is that of the cluster in its
// state: one that is being recovered gets another.
func (p *Pledge) Bound(id string) string {
	v := p.Promises()
	return cmp.Or(v.Recovering, id, v.Cluster())
}

// Change replaces the promises by what fn makes of them. An error of fn is returned and changes nothing.
func (p *Pledge) Change(fn func(*Promises) error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	next := p.promises
	if err := fn(&next); err != nil {
		return err
	}
	if p.path != "" {
		data, err := json.Marshal(next)
		if err == nil {
			err = atomicfile.Write(p.path, append(data, '\n'), true)
		}
		if err != nil {
			return fmt.Errorf("write %s: %w", p.path, err)
		}
	}
	p.promises = next
	return nil
}

// promise agrees to a proposal, or says to what else this server is bound.
func (p *Pledge) promise(asked Proposal) error {
	return p.Change(func(v *Promises) error {
		if v.Joining != "" {
			return resource.Errorf(resource.Conflict, "this server is joining cluster %s", v.Joining)
		}
		if had := v.Promised; had != nil && had.Cluster != asked.Cluster &&
			(had.Proposer != asked.Proposer || had.Number >= asked.Number) {
			return resource.Errorf(resource.Conflict, "this server has promised %s to form another cluster", had.Proposer)
		}
		v.Promised = &asked
		return nil
	})
}

// propose makes a proposal of our own with a new number and promises it.
func (p *Pledge) propose(self string, servers []Server) (made Proposal, err error) {
	err = p.Change(func(v *Promises) error {
		if bound := v.Cluster(); bound != "" {
			return fmt.Errorf("this server is bound to cluster %s", bound)
		}
		v.Number++
		made = Proposal{Cluster: NewID(), Proposer: self, Number: v.Number, Servers: servers}
		v.Promised = &made
		return nil
	})
	return made, err
}

// Begin runs fn, which begins the cluster of a proposal of our own, unless that was given up. From
// then on it cannot be given up any more: fn can have failed halfway.
func (p *Pledge) Begin(cluster string, fn func() error) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if held := p.promises.Promised; held == nil || held.Cluster != cluster {
		return fmt.Errorf("the proposal of cluster %s was abandoned", cluster)
	}
	p.begun = cluster
	return fn()
}

// release forgets the promise to a cluster that its proposer has given up.
func (p *Pledge) release(cluster string) error {
	if held := p.Promises().Promised; held == nil || held.Cluster != cluster {
		return nil
	}
	return p.Change(func(v *Promises) error {
		if p.begun == cluster {
			return fmt.Errorf("cluster %s is being bootstrapped", cluster)
		}
		if v.Promised != nil && v.Promised.Cluster == cluster {
			v.Promised = nil
		}
		return nil
	})
}

// Join binds this server to a cluster that it asks to be let in.
func (p *Pledge) Join(cluster string) error {
	v := p.Promises()
	if v.Joining == cluster || v.Promised != nil && v.Promised.Cluster == cluster {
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

// Refused forgets that this server asked a cluster to be let in: it has said no.
func (p *Pledge) Refused(cluster string) error {
	if p.Promises().Joining != cluster {
		return nil
	}
	return p.Change(func(v *Promises) error { v.Joining = ""; return nil })
}

// ForgetRecovery forgets a recovery that did not happen, also if that cannot be written.
func (p *Pledge) ForgetRecovery() error {
	err := p.Change(func(v *Promises) error { v.Recovering = ""; return nil })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.promises.Recovering = ""
	return err
}

// Kept forgets all promises: the server is in its cluster.
func (p *Pledge) Kept() error {
	if v := p.Promises(); v.Cluster() == "" {
		return nil
	}
	return p.Change(func(v *Promises) error {
		*v = Promises{Number: v.Number}
		return nil
	})
}

// NewID is an id for a cluster: a random UUID.
func NewID() string {
	b := make([]byte, 16)
	rand.Read(b) //nolint:errcheck // never fails, by contract
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}
