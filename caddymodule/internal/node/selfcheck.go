package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
)

const (
	// compareTimeout bounds the wait for the self-checks of peers. It is short because health probes wait for them, and
	// a load balancer may time out a probe after one second.
	compareTimeout = 500 * time.Millisecond
	// rejoinTimeout bounds the wait for the leader or the peers in the startup probe.
	rejoinTimeout = 2 * time.Second
	// probeCacheTTL is how long peer responses are cached. Probes are unauthenticated, so without a cache any client
	// could make this node flood its peers with requests.
	probeCacheTTL = time.Second
)

// SelfCheck returns this node's faults: unreadable secrets; modules, policies or routes that failed to load; a
// missing or unreachable leader; and a missing join list, without which the node would start a new cluster if it lost
// its data. It makes no network calls.
func (n *Node) SelfCheck() adminapi.Faults {
	if !n.Open() { // the store has not been opened yet
		return nil
	}

	faults := n.resourceFaults()
	status := n.Store.Status()
	switch {
	case status.Leader == "":
		faults = append(faults, adminapi.Fault{Check: adminapi.CheckLeader, Error: "no leader"})
	case status.LeaderUnreachable != "":
		faults = append(faults, adminapi.Fault{Check: adminapi.CheckLeader, Error: status.LeaderUnreachable})
	}

	if status.WithoutJoin {
		faults = append(faults, adminapi.Fault{Check: adminapi.CheckJoin, Error: adminapi.ProblemWithoutJoin})
	}
	return faults
}

// resourceFaults returns the faults that affect clients: those of secrets, modules, policies and routes.
func (n *Node) resourceFaults() (faults adminapi.Faults) {
	add := func(check string, errs ...error) {
		for _, err := range errs {
			if err != nil {
				faults = append(faults, adminapi.Fault{Check: check, Error: err.Error()})
			}
		}
	}

	for line := range strings.Lines(n.Keys.LockedReason()) { // one line for each locked data key
		add(adminapi.CheckSecrets, errors.New(strings.TrimSpace(line)))
	}
	add(adminapi.CheckModules, n.Gateway.ModuleErrors()...)
	if policies, ok := n.Gateway.Options().Policies.(gateway.ProblemReporter); ok {
		add(adminapi.CheckPolicies, unjoin(policies.Problem())...)
	}
	_, err := n.Gateway.LastCompileResult()
	add(adminapi.CheckRoutes, err)
	return faults
}

// unjoin undoes [errors.Join].
func unjoin(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok { //nolint:errorlint // only the outermost error is split
		return joined.Unwrap()
	}
	return []error{err}
}

// PeerCheck summarizes a node's self-check for its peers.
type PeerCheck struct {
	// Failed names the checks that fail.
	Failed []string `json:"failed,omitempty"`
	// Faults counts the faults that affect clients.
	Faults int `json:"faults"`
	// Applied is the last log entry that the node has applied.
	Applied uint64 `json:"applied"`
	// Serving is false if the node cannot take traffic for a reason other than its faults, such as starting or exiting.
	Serving bool `json:"serving"`
	// Pool names the group of nodes that are assumed to share a load balancer.
	Pool string `json:"pool"`
	// WithoutJoin is true if the node has no join list.
	WithoutJoin bool `json:"without_join,omitempty"`
}

// trafficPool returns the name of the group of nodes that can take over each other's traffic. Edge nodes form a
// separate pool, because the other nodes may be in another region or get no client traffic at all.
func (n *Node) trafficPool() string {
	if n.Store.Status().Edge {
		return "edges"
	}
	return "voters"
}

// serveSelfCheck returns this node's [PeerCheck] to a peer that has called [Node.PeerChecks].
func (n *Node) serveSelfCheck(ctx context.Context, _ []byte) (any, error) {
	if !n.Open() {
		return PeerCheck{}, nil
	}

	applied := n.Store.DB().AppliedIndex()
	_, err := n.Gateway.AwaitCurrentTable(ctx, n.Store.DB())
	caughtUp := err == nil && n.CheckServing(ctx) == nil && n.Gateway.AwaitModules(ctx) == nil
	serving := caughtUp && !caddy.Exiting()

	faults := n.SelfCheck()
	check := PeerCheck{Failed: faults.FailedChecks(), Applied: applied, Serving: serving, Pool: n.trafficPool()}
	check.WithoutJoin = n.Store.Status().WithoutJoin
	affectingClients := slices.DeleteFunc(faults, func(f adminapi.Fault) bool {
		return f.Check == adminapi.CheckLeader || f.Check == adminapi.CheckJoin
	})
	check.Faults = len(affectingClients)
	return check, nil
}

// PeerChecks returns the self-checks of the peers that respond, by node ID.
func (n *Node) PeerChecks(ctx context.Context) map[string]PeerCheck {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()

	checks := map[string]PeerCheck{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, id := range n.Store.Others() {
		wg.Go(func() {
			var check PeerCheck
			if err := n.Store.Ask(ctx, id, selfCheckSubject, nil, &check); err != nil {
				return // the peer is left out
			}

			mu.Lock()
			defer mu.Unlock()
			checks[id] = check
		})
	}
	wg.Wait()
	return checks
}

// Comparison is the result of comparing this node's faults with those of its peers.
type Comparison struct {
	// Faults lists this node's faults that affect clients.
	Faults adminapi.Faults
	// Own is true if some peer has fewer faults, which suggests a problem specific to this node.
	Own bool
	// Replaceable is true if at least half of the serving nodes in this node's pool have fewer faults, and so can take
	// over its traffic. It is never true for the node with the fewest faults.
	Replaceable bool
	// Unknown is true if the node has peers but could not be compared with any of them. A peer is compared only if it
	// responds, is serving and is up to date.
	Unknown bool
}

// compareFaults compares this node's faults with the self-checks of its peers. faultsChangedAt is the Raft log index at
// which this node last saw its number of faults change. Peers that have not applied that index are ignored, because
// they may not have received the faulty resource yet. pool is this node's [Node.trafficPool].
func compareFaults(faults adminapi.Faults, faultsChangedAt uint64, pool string, peers map[string]PeerCheck) Comparison {
	comparison := Comparison{Faults: faults, Unknown: true}
	servingInPool := 1 // starts with this node
	withFewerFaults := 0
	for _, peer := range peers {
		if !peer.Serving || peer.Applied < faultsChangedAt {
			continue
		}

		hasFewerFaults := peer.Faults < len(faults)
		comparison.Unknown = false
		comparison.Own = comparison.Own || hasFewerFaults
		if peer.Pool == pool {
			servingInPool++
			if hasFewerFaults {
				withFewerFaults++
			}
		}
	}

	comparison.Replaceable = 2*withFewerFaults >= servingInPool
	return comparison
}

// probeState holds what [Node.Compare] and [Node.Rejoined] remember between health probes.
type probeState struct {
	mu     sync.Mutex
	faults int    // the number of faults at the last comparison
	since  uint64 // the applied index when the number of faults last changed

	peers    cachedValue[map[string]PeerCheck]
	rejoined cachedValue[error]
}

// Compare compares this node's faults with those of its peers. Without faults, it makes no network calls.
func (n *Node) Compare() Comparison {
	p := &n.probes
	faults := n.resourceFaults()
	p.mu.Lock()
	if len(faults) != p.faults {
		p.faults = len(faults)
		p.since = n.Store.DB().AppliedIndex()
	}
	since := p.since
	p.mu.Unlock()

	if len(faults) == 0 || len(n.Store.Others()) == 0 {
		return Comparison{Faults: faults}
	}
	return compareFaults(faults, since, n.trafficPool(), n.recentPeerChecks())
}

func (n *Node) recentPeerChecks() map[string]PeerCheck {
	return n.probes.peers.get(func() map[string]PeerCheck { return n.PeerChecks(context.Background()) })
}

// Outdated reports whether at least half of the serving nodes in this node's pool have a leader, newer data and no more
// faults. Call it only while this node is stalled or known to be behind, because healthy nodes also lag briefly.
func (n *Node) Outdated() bool {
	peers := n.recentPeerChecks()
	self := PeerCheck{Faults: len(n.resourceFaults()), Applied: n.Store.DB().AppliedIndex(), Pool: n.trafficPool()}
	return isOutdated(self, peers)
}

// isOutdated implements [Node.Outdated], given the self-checks of this node and of its peers.
func isOutdated(self PeerCheck, peers map[string]PeerCheck) bool {
	serving := 1
	newer := 0
	for _, peer := range peers {
		if !peer.Serving || peer.Pool != self.Pool {
			continue
		}

		serving++
		hasLeader := !slices.Contains(peer.Failed, adminapi.CheckLeader)
		if hasLeader && peer.Applied > self.Applied && peer.Faults <= self.Faults {
			newer++
		}
	}
	return 2*newer >= serving
}

// Rejoined returns nil if this node has rejoined its cluster, as defined by [raftstorage.Node.Rejoined]. The result
// is cached for probeCacheTTL.
func (n *Node) Rejoined() error {
	return n.probes.rejoined.get(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), rejoinTimeout)
		defer cancel()
		return n.Store.Rejoined(ctx)
	})
}

// cachedValue caches a value for the duration probeCacheTTL.
type cachedValue[T any] struct {
	mu        sync.Mutex
	fetchedAt time.Time
	value     T
}

func (c *cachedValue[T]) get(fetch func() T) T {
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Since(c.fetchedAt) > probeCacheTTL {
		c.value = fetch()
		c.fetchedAt = time.Now()
	}
	return c.value
}
