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
	report             nodeInfo  // the server's last status report, periodic or requested
	address            string    // last known address
	addressAt          time.Time // when address was observed
	lastStatusReportAt time.Time // when the server's last pulse (periodic status report) arrived
	sourceHost         string    // source host of the server's requests
	applied            appliedByProcess
	clock              clockReading
	jobTime            clockReading // reported while the server led
	level              int          // feature level that the server reported when last queried

	followingSince    time.Time // start of uninterrupted contact with this leader, or zero
	silentSince       time.Time // when the server stopped responding to this leader, or zero
	loggedUnreachable bool      // the server has been logged as unreachable
	problem           string    // why this leader does not promote the server or cannot reach it

	respondedAt  time.Time // when the server last responded to this node's pulse
	pulseFailure string    // why this node's recent pulses to the server failed, or ""
	failedTerm   uint64    // raft term in which pulses to the server failed, or 0 if it was not the leader

	authFailure  string // why the server and this node reject each other's credentials
	otherCluster string // the server's cluster ID, if it differs from ours
}

// downtime returns how long the server has not responded to this leader, or 0 if it responds. It restarts whenever the
// leader changes.
func (c contact) downtime() time.Duration {
	if c.silentSince.IsZero() {
		return 0
	}
	return max(time.Since(c.silentSince), 1) // never 0, which means "responding"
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

// edit calls change on the contact of server id while holding cs.mu. It creates the contact if needed.
func (cs *contacts) edit(id string, change func(*contact)) {
	cs.mu.Lock()
	defer cs.mu.Unlock()

	c := cs.byID[id]
	if c == nil {
		c = &contact{}
		cs.byID[id] = c
	}
	change(c)
}

// get returns a copy of a server's contact.
func (cs *contacts) get(id string) contact {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	if c := cs.byID[id]; c != nil {
		return *c
	}
	return contact{}
}

// recordReport records the status that a server has reported about itself, and whether that server follows this node.
func (cs *contacts) recordReport(info nodeInfo) {
	self := string(cs.self())
	cs.edit(info.ID, func(c *contact) {
		c.report = info
		c.applied = c.applied.withProcess(info.Nonce, info.Applied)

		// Contact is how many milliseconds ago the server heard from its leader, or negative if it never has.
		followsUs := info.Leader == self && info.Contact >= 0 && info.Contact < recentContact.Milliseconds()
		if info.ID != self && !followsUs {
			c.followingSince = time.Time{}
			return
		}

		c.silentSince = time.Time{}
		if c.followingSince.IsZero() {
			c.followingSince = time.Now()
		}
	})
}

// recordAddress records the address that server id had at the given time, and makes raft dial that address. It does
// nothing if a more recent address is known.
func (cs *contacts) recordAddress(id, address string, at time.Time) {
	if id == string(cs.self()) || address == "" {
		return
	}
	cs.edit(id, func(c *contact) {
		if at.After(c.addressAt) {
			c.address = address
			c.addressAt = at
			cs.addresses.Set(raft.ServerID(id), raft.ServerAddress(address))
		}
	})
}

// recordPulse records a periodic status report, which proves that its sender can reach this server.
func (cs *contacts) recordPulse(info nodeInfo) {
	now := time.Now()
	cs.recordReport(info)
	cs.recordAddress(info.ID, info.Address, now)
	cs.edit(info.ID, func(c *contact) {
		c.lastStatusReportAt = now
		c.clock = readClock(info)
	})
}

// recordQuery records the result of this leader's query to a server. A process that has been replaced under its server
// ID counts as silent.
func (cs *contacts) recordQuery(id string, info nodeInfo, err error) {
	if err == nil && info.Replaced == "" {
		cs.recordReport(info)
		cs.edit(id, func(c *contact) { c.silentSince = time.Time{} })
		return
	}

	cs.edit(id, func(c *contact) {
		c.followingSince = time.Time{}
		if c.silentSince.IsZero() {
			c.silentSince = time.Now()
		}
	})
}

// forgetFollowers clears the fields that are valid only while this server leads.
func (cs *contacts) forgetFollowers() {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	for _, c := range cs.byID {
		c.followingSince = time.Time{}
		c.silentSince = time.Time{}
		c.loggedUnreachable = false
		c.problem = ""
	}
}

func (cs *contacts) forget(id string) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	delete(cs.byID, id)
	cs.addresses.Forget(raft.ServerID(id))
}

// problems returns the non-empty [contact.problem] values, by server ID.
func (cs *contacts) problems() map[string]string {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	found := map[string]string{}
	for id, c := range cs.byID {
		if c.problem != "" {
			found[id] = c.problem
		}
	}
	return found
}

// lastKnownAddress is a server's last known address and applied index. Age is the time since the address was observed,
// in milliseconds.
type lastKnownAddress struct {
	Address string `json:"address"`
	Age     int64  `json:"age"`
	Nonce   string `json:"nonce,omitempty"`
	Applied uint64 `json:"applied,omitempty"`
}

// knownAddresses returns the last known addresses of the other servers.
func (cs *contacts) knownAddresses() map[string]lastKnownAddress {
	self := string(cs.self())
	cs.mu.Lock()
	defer cs.mu.Unlock()
	all := map[string]lastKnownAddress{}
	for id, c := range cs.byID {
		if id != self && !c.addressAt.IsZero() {
			all[id] = lastKnownAddress{
				Address: c.address,
				Age:     time.Since(c.addressAt).Milliseconds(),
				Nonce:   c.report.Nonce,
				Applied: c.report.Applied,
			}
		}
	}
	return all
}
