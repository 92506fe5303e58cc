package node

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/caddyserver/caddy/v2"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

const (
	// compareTimeout bounds the wait for the self-checks of peers. A load balancer may allow a probe only a second.
	compareTimeout = 500 * time.Millisecond
	// rejoinTimeout bounds the wait for the leader or the peers in the startup probe.
	rejoinTimeout = 2 * time.Second
	// probeReuse is how long the responses of peers are reused, because anonymous clients can request probes.
	probeReuse = time.Second
)

// SelfCheck returns what does not work on this node. It makes no network calls.
func (n *Node) SelfCheck() adminapi.Faults {
	if !n.Open() {
		return nil
	}
	faults := n.resourceFaults()
	switch status := n.Store.Status(); {
	case status.Leader == "":
		faults = append(faults, adminapi.Fault{Check: adminapi.CheckLeader, Error: "no leader"})
	case status.LeaderUnreachable != "":
		faults = append(faults, adminapi.Fault{Check: adminapi.CheckLeader, Error: status.LeaderUnreachable})
	}
	return faults
}

// resourceFaults is the part of the self-check that affects clients.
func (n *Node) resourceFaults() (faults adminapi.Faults) {
	add := func(check string, errs ...error) {
		for _, err := range errs {
			if err != nil {
				faults = append(faults, adminapi.Fault{Check: check, Error: err.Error()})
			}
		}
	}
	for line := range strings.Lines(n.Keys.Locked()) { // one for each data key
		add(adminapi.CheckSecrets, errors.New(strings.TrimSpace(line)))
	}
	add(adminapi.CheckModules, n.Gateway.ModuleErrors()...)
	if policies, ok := n.Gateway.Options().Policies.(interface{ Problem() error }); ok {
		add(adminapi.CheckPolicies, unjoin(policies.Problem())...)
	}
	_, err := n.Gateway.Progress()
	add(adminapi.CheckRoutes, err)
	return faults
}

// unjoin undoes [errors.Join].
func unjoin(err error) []error {
	if joined, ok := err.(interface{ Unwrap() []error }); ok { //nolint:errorlint // only the outermost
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
	// Serving is false if the node takes no traffic for another reason.
	Serving bool `json:"serving"`
	// Pool is equal for nodes that can be assumed to share a load balancer. It is empty for an earlier release.
	Pool string `json:"pool"`
}

// pool separates edges from the other nodes, which may be in another region or get no client traffic at all.
func (n *Node) pool() string {
	if n.Store.Status().Edge {
		return "edges"
	}
	return "voters"
}

// serveSelfCheck responds to [Node.PeerChecks].
func (n *Node) serveSelfCheck(ctx context.Context, _ []byte) (any, error) {
	if !n.Open() {
		return PeerCheck{}, nil
	}
	applied := n.Store.DB().Applied()
	_, err := n.Gateway.CurrentTable(ctx, n.Store.DB())
	serving := err == nil && n.CheckServing(ctx) == nil && n.Gateway.AwaitModules(ctx) == nil && !caddy.Exiting()
	faults := n.SelfCheck()
	check := PeerCheck{Failed: faults.Checks(), Applied: applied, Serving: serving, Pool: n.pool()}
	check.Faults = len(slices.DeleteFunc(faults, func(f adminapi.Fault) bool { return f.Check == adminapi.CheckLeader }))
	return check, nil
}

// PeerChecks returns the self-checks of the other members that respond, by ID. An earlier release has none, and counts
// as healthy, so that an upgrade stops at the first node that it breaks.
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
				if resource.CodeOf(err) != resource.NotFound {
					return
				}
				check = PeerCheck{Applied: math.MaxUint64, Serving: true}
			}
			mu.Lock()
			defer mu.Unlock()
			checks[id] = check
		})
	}
	wg.Wait()
	return checks
}

// Comparison tells a node's own faults from those that its peers share.
type Comparison struct {
	// Faults are those of the self-check that affect clients.
	Faults adminapi.Faults
	// Own is true if a peer has fewer.
	Own bool
	// Replaceable is true if at least half of the serving nodes of its pool have fewer, so that they can take the
	// traffic. It is never true for the node with the fewest.
	Replaceable bool
	// Unknown is true if there are peers, but none to compare with.
	Unknown bool
}

// compare ignores peers that have not applied the entry since: they may lack the faulty resource.
func compare(faults adminapi.Faults, since uint64, pool string, peers map[string]PeerCheck) Comparison {
	c := Comparison{Faults: faults, Unknown: true}
	serving, better := 1, 0
	for _, peer := range peers {
		if !peer.Serving || peer.Applied < since {
			continue
		}
		fewer := peer.Faults < len(faults)
		c.Unknown, c.Own = false, c.Own || fewer
		if peer.Pool == pool {
			serving++
			if fewer {
				better++
			}
		}
	}
	c.Replaceable = 2*better >= serving
	return c
}

// probes is the state of [Node.Compare] and [Node.Rejoined].
type probes struct {
	mu     sync.Mutex
	faults int    // at the last comparison
	since  uint64 // the applied index when that number was first seen

	peers    recent[map[string]PeerCheck]
	rejoined recent[error]
}

// Compare compares this node's faults with those of its peers. Without faults, it makes no network calls.
func (n *Node) Compare() Comparison {
	p, faults := &n.probes, n.resourceFaults()
	p.mu.Lock()
	if len(faults) != p.faults {
		p.faults, p.since = len(faults), n.Store.DB().Applied()
	}
	since := p.since
	p.mu.Unlock()
	if len(faults) == 0 || len(n.Store.Others()) == 0 {
		return Comparison{Faults: faults}
	}
	return compare(faults, since, n.pool(), p.peers.get(func() map[string]PeerCheck { return n.PeerChecks(context.Background()) }))
}

// Rejoined returns a recent result of the store's method of that name.
func (n *Node) Rejoined() error {
	return n.probes.rejoined.get(func() error {
		ctx, cancel := context.WithTimeout(context.Background(), rejoinTimeout)
		defer cancel()
		return n.Store.Rejoined(ctx)
	})
}

// recent keeps a value for probeReuse.
type recent[T any] struct {
	mu    sync.Mutex
	at    time.Time
	value T
}

func (r *recent[T]) get(fetch func() T) T {
	r.mu.Lock()
	defer r.mu.Unlock()
	if time.Since(r.at) > probeReuse {
		r.value = fetch()
		r.at = time.Now()
	}
	return r.value
}
