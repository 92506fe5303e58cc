package raftstorage

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"os"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/raftstorage/peer"
)

// Cluster configures a node as a cluster member. Without it a node is standalone and opens no port.
type Cluster struct {
	// Name is the cluster's name. It must be the same on all members, because their credentials depend on it. Default:
	// dgate.
	Name string
	// NodeName is the display name of this node. Default: the host name.
	NodeName string
	// Listen is the address of the cluster port. The default is :7373 if Secret or Files is set. Without either, peers
	// cannot be authenticated, so the default is 127.0.0.1:7373.
	Listen string
	// Advertise is the host, or host and port, at which others reach this node. Default: the
	// address that is listened on, or the first address of this machine that is not loopback.
	Advertise string
	// Join lists the members to join through: host:port, dns://name:port or srv://_dgate._tcp.name. A new node with a
	// join list never bootstraps a cluster alone.
	Join []string
	// Expect is the number of new nodes (1, 3 or 5) that bootstrap a cluster together if none exists to join. With 3 or
	// 5 the join list must have fewer than twice that many servers during bootstrap; otherwise both sides of a
	// partition could form a cluster. Default: 0, do not wait for other nodes.
	Expect int
	// Edge makes this node a permanent non-voter. It requires Join.
	Edge bool
	// LeaveOnExit removes this node from the cluster on shutdown.
	LeaveOnExit bool
	// Secret is the shared secret that members authenticate with. If it is nil, see Files.
	Secret *peer.Secret
	// Previous lists secrets that are still trusted during a rotation.
	Previous []*peer.Secret
	// Files configures a custom PKI instead of Secret.
	Files *peer.Files
	// Version is the program version, for display.
	Version string
}

// Defaults of [Cluster].
const (
	DefaultClusterName = "dgate"
	defaultPort        = "7373"
	defaultListen      = ":" + defaultPort
	defaultLoopback    = "127.0.0.1:" + defaultPort
)

// lacksCredentials reports whether no credentials are configured, so that no peer can authenticate.
func (c *Cluster) lacksCredentials() bool { return c.Secret == nil && c.Files == nil }

// withDefaults returns a copy with all defaults applied, except for Advertise.
func (c *Cluster) withDefaults() *Cluster {
	if c == nil {
		return nil
	}

	d := *c
	d.Name = cmp.Or(d.Name, DefaultClusterName)
	if d.NodeName == "" {
		d.NodeName, _ = os.Hostname() // on error the name stays empty
	}
	if d.Listen == "" && d.lacksCredentials() {
		d.Listen = defaultLoopback
	} else if d.Listen == "" {
		d.Listen = defaultListen
	}
	return &d
}

// check validates a configuration whose defaults are applied. It does no I/O.
func (c *Cluster) check() error {
	if c == nil {
		return nil
	}
	host, _, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fmt.Errorf("cluster: listen %q must be host:port, or :port for all addresses: %w", c.Listen, err)
	}

	switch {
	case c.lacksCredentials() && !isLoopback(host):
		return fmt.Errorf(
			"cluster: listen %s can be reached from outside, but peers cannot be authenticated: set secret (or tls), or listen on 127.0.0.1",
			c.Listen,
		)
	case c.Edge && len(c.Join) == 0:
		return errors.New("cluster: role edge needs join: an edge node cannot bootstrap a cluster")
	case c.Expect != 0 && c.Expect != 1 && c.Expect != 3 && c.Expect != 5:
		return fmt.Errorf(
			"cluster: expect %d must be 1, 3 or 5: an even number of nodes can split into halves that both lack quorum",
			c.Expect,
		)
	case c.Expect > 1 && len(c.Join) == 0:
		return fmt.Errorf("cluster: expect %d needs join with the addresses of all %d nodes", c.Expect, c.Expect)
	case c.Edge && c.Expect != 0:
		return errors.New(
			"cluster: role edge and expect are mutually exclusive: an edge node cannot bootstrap a cluster",
		)
	case c.lacksCredentials() && (len(c.Join) > 0 || c.Expect > 1):
		return errors.New("cluster: join and expect need secret (or tls) to authenticate this node to its peers")
	case strings.TrimSpace(c.Name) == "" || strings.ContainsAny(c.Name, ":/ \t\n"):
		return fmt.Errorf("cluster: name %q must not be empty or contain colons, slashes or spaces", c.Name)
	}
	return nil
}

// bootstrapsAlone reports whether a new node bootstraps a cluster on its own.
func (c *Cluster) bootstrapsAlone() bool {
	return c == nil || (len(c.Join) == 0 && c.Expect <= 1 && !c.Edge)
}

func isLoopback(host string) bool {
	ip := net.ParseIP(strings.Trim(host, "[]"))
	return host == "localhost" || (ip != nil && ip.IsLoopback())
}

// MemberRole is the role of a cluster member.
type MemberRole string

// The roles of members.
const (
	// Voter counts toward quorum: an entry is committed once a majority of the voters has it.
	Voter MemberRole = "voter"
	// NonVoter replicates the log without voting, and is promoted when the cluster has too few voters.
	NonVoter MemberRole = "nonvoter"
	// Edge replicates the log and is never promoted.
	Edge MemberRole = "edge"
)

// Member is a server of the cluster.
type Member struct {
	ID      string
	Name    string
	Address string
	Role    MemberRole
	// Leader is true for the current leader.
	Leader bool
	// Self is true for the node that produced the list.
	Self bool
	// Reachable is true if the member responded within a second as a member of this cluster.
	Reachable bool
	// Exiting is true if the member is shutting down; see [Config.Exiting].
	Exiting bool
	// Cluster is the member's cluster ID if it differs from this node's, and otherwise "".
	Cluster string
	// Version is the member's program version, and Level is the highest feature level that it supports.
	Version string
	Level   int
	// Applied is the member's applied index, and Lag is how far it trails the leader. Hash is the member's state hash.
	Applied uint64
	Lag     uint64
	Hash    string
	// LastContact is how long ago the member heard from the leader.
	LastContact time.Duration
	// Storage is "ok" or the member's storage error.
	Storage string
	// Apart explains why the member is unreachable although it is running, or is "". Either the member and this node
	// reject each other's credentials, or the member can dial out but cannot be dialed. Such a member needs a
	// configuration fix, and should not be removed.
	Apart string
	// Problem explains why the member is unreachable, has not been promoted to voter, or has lost its server ID to
	// another process, or says that its clock is wrong. Otherwise it is "".
	Problem string
}

// standaloneError returns the error for a cluster operation on a standalone node.
func standaloneError() error {
	return resource.Errorf(resource.Conflict, "this node is standalone: its configuration has no cluster block")
}
