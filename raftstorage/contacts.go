package raftstorage

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// contact is what a node knows of a server: what that said last, and when. All that is decided about members
// (who votes, who is removed, where they are, what status says) is decided by these.
type contact struct {
	said    nodeInfo  // in its last pulse, or when it was asked
	address string    // where it is
	at      time.Time // when it was there
	called  time.Time // when its last pulse came
	from    string    // the host that it called from
	applied confirmed
	level   int // that it understands, as it said when it was asked

	follows time.Time // since when it follows this leader without a gap; zero: it does not
	silent  time.Time // since when this leader does not reach it; zero: it does
	missed  bool      // the log says so
	problem string    // why it has no vote, or does not count, as this leader sees it

	refusal string // why it and this server do not accept each other
	cluster string // the one that it is in, if that is another one than ours
}

// contacts are those with all servers that a node has heard of, itself included.
type contacts struct {
	self      func() raft.ServerID
	addresses *wire.Addresses // where raft finds the others

	mu   sync.Mutex
	byID map[string]*contact
}

// recentContact is how long ago a follower may have heard of its leader.
const recentContact = 1500 * time.Millisecond

// edit changes what is known of a server.
func (t *contacts) edit(id string, change func(*contact)) {
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byID[id]
	if c == nil {
		c = &contact{}
		t.byID[id] = c
	}
	change(c)
}

// of is a copy of what is known of a server.
func (t *contacts) of(id string) contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.byID[id]; c != nil {
		return *c
	}
	return contact{}
}

// said remembers what a server says of itself.
func (t *contacts) said(g nodeInfo) {
	self := string(t.self())
	t.edit(g.ID, func(c *contact) {
		c.said, c.applied = g, c.applied.with(g.Nonce, g.Applied)
		if g.ID != self && (g.Leader != self || g.Contact < 0 || g.Contact >= recentContact.Milliseconds()) {
			c.follows = time.Time{}
			return
		}
		c.silent = time.Time{}
		if c.follows.IsZero() {
			c.follows = time.Now()
		}
	})
}

// located remembers where a server was at a time, if that is newer than what we know.
func (t *contacts) located(id, address string, at time.Time) {
	if id == string(t.self()) || address == "" {
		return
	}
	t.edit(id, func(c *contact) {
		if at.After(c.at) {
			c.address, c.at = address, at
			t.addresses.Set(raft.ServerID(id), raft.ServerAddress(address))
		}
	})
}

// pulse remembers that a server called this one, and so can.
func (t *contacts) pulse(g nodeInfo) {
	now := time.Now()
	t.said(g)
	t.located(g.ID, g.Address, now)
	t.edit(g.ID, func(c *contact) { c.called = now })
}

// answer remembers how a server answered this leader, or why it did not.
func (t *contacts) answer(id string, g nodeInfo, err error) {
	if err == nil && g.Replaced == "" {
		t.said(g)
		t.edit(id, func(c *contact) { c.silent = time.Time{} })
		return
	}
	t.edit(id, func(c *contact) {
		c.follows = time.Time{}
		if c.silent.IsZero() {
			c.silent = time.Now()
		}
	})
}

// forgetFollowers forgets what only counts while this server leads.
func (t *contacts) forgetFollowers() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.byID {
		c.follows, c.silent, c.missed, c.problem = time.Time{}, time.Time{}, false, ""
	}
}

func (t *contacts) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
}

// problems are those of the members, as this leader sees them.
func (t *contacts) problems() map[string]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	found := map[string]string{}
	for id, c := range t.byID {
		if c.problem != "" {
			found[id] = c.problem
		}
	}
	return found
}

// whereabouts is where a server was, so many milliseconds ago, and what its process had applied.
type whereabouts struct {
	Address string `json:"address"`
	Age     int64  `json:"age"`
	Nonce   string `json:"nonce,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
}

// whereabouts is where this server has heard of others.
func (t *contacts) whereabouts() map[string]whereabouts {
	self := string(t.self())
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]whereabouts{}
	for id, c := range t.byID {
		if id != self && !c.at.IsZero() {
			all[id] = whereabouts{c.address, time.Since(c.at).Milliseconds(), c.said.Nonce, c.said.Applied}
		}
	}
	return all
}
