package raftstorage

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// contact is what this node last learned about one server. It is used to promote, remove and dial the server, and to
// report its status.
type contact struct {
	said    nodeInfo  // the server's last status report, periodic or requested
	address string    // last known address
	at      time.Time // when address was observed
	called  time.Time // when the server's last pulse (periodic status report) arrived
	from    string    // source host of the server's requests
	applied confirmed
	clock   clockReading
	jobTime clockReading // reported while the server led
	level   int          // feature level that the server reported when last queried

	follows time.Time // start of uninterrupted contact with this leader, or zero
	silent  time.Time // when the server stopped responding to this leader, or zero
	missed  bool      // the server has been logged as unreachable
	problem string    // why this leader does not promote the server or cannot reach it

	echoed     time.Time // when the server last responded to this node's pulse
	failure    string    // why this node's recent pulses to the server failed, or ""
	failedTerm uint64    // raft term in which pulses to the server failed, or 0 if it was not the leader

	refusal string // why the server and this node reject each other's credentials
	cluster string // the server's cluster ID, if it differs from ours
}

// downtime returns how long the server has not responded to this leader, or 0 if it responds. It restarts whenever the
// leader changes.
func (c contact) downtime() time.Duration {
	if c.silent.IsZero() {
		return 0
	}
	return max(time.Since(c.silent), 1)
}

// contacts tracks every server that this node has heard of, including itself.
type contacts struct {
	self      func() raft.ServerID
	addresses *wire.Addresses // the addresses that the raft transport dials

	mu   sync.Mutex
	byID map[string]*contact
}

// recentContact is the longest that a healthy follower goes without hearing from its leader.
const recentContact = 1500 * time.Millisecond

// edit calls change on the contact of server id while holding t.mu. It creates the contact if needed.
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

// of returns a copy of a server's contact.
func (t *contacts) of(id string) contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	if c := t.byID[id]; c != nil {
		return *c
	}
	return contact{}
}

// said records the status g that a server has reported about itself, and whether that server follows this node.
func (t *contacts) said(g nodeInfo) {
	self := string(t.self())
	t.edit(g.ID, func(c *contact) {
		c.said, c.applied = g, c.applied.with(g.Nonce, g.Applied)
		followsUs := g.Leader == self && g.Contact >= 0 && g.Contact < recentContact.Milliseconds()
		if g.ID != self && !followsUs {
			c.follows = time.Time{}
			return
		}
		c.silent = time.Time{}
		if c.follows.IsZero() {
			c.follows = time.Now()
		}
	})
}

// located records the address that server id had at the given time, and makes raft dial that address. It does nothing
// if a more recent address is known.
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

// pulse records a periodic status report, which proves that its sender can reach this server.
func (t *contacts) pulse(g nodeInfo) {
	now := time.Now()
	t.said(g)
	t.located(g.ID, g.Address, now)
	t.edit(g.ID, func(c *contact) { c.called, c.clock = now, readClock(g) })
}

// answer records the result of this leader's query to a server.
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

// forgetFollowers clears the fields that are valid only while this server leads.
func (t *contacts) forgetFollowers() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.byID {
		c.follows = time.Time{}
		c.silent = time.Time{}
		c.missed = false
		c.problem = ""
	}
}

func (t *contacts) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.byID, id)
	t.addresses.Forget(raft.ServerID(id))
}

// problems returns the non-empty [contact.problem] values, by server ID.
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

// whereabouts is a server's last known address and applied index. Age is the time since the address was observed, in
// milliseconds.
type whereabouts struct {
	Address string `json:"address"`
	Age     int64  `json:"age"`
	Nonce   string `json:"nonce,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
}

// whereabouts returns the last known addresses of the other servers.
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
