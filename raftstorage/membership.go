package raftstorage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
	"go.uber.org/zap"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/form"
	"github.com/dgate-io/caddy-dgate/raftstorage/internal/wire"
)

// memberTiming holds the membership durations that tests shorten.
type memberTiming struct {
	queryTimeout        time.Duration // timeout of one query to another server
	minJoinBackoff      time.Duration // initial join backoff; doubles
	maxJoinBackoff      time.Duration // maximum join backoff
	pulseInterval       time.Duration // interval between a member's status reports
	reconcileInterval   time.Duration // interval between the leader's reconciliation passes
	minSteadyContact    time.Duration // uninterrupted contact required before a server is promoted
	logUnreachableAfter time.Duration // delay before an unresponsive server is logged
	configChangeTimeout time.Duration // timeout of a raft configuration change
	deadCheckInterval   time.Duration // interval between checks for dead servers

	// peerWait is how long after startup [Node.Rejoined] waits for any peer to respond before it assumes that all are
	// down. The peers' DNS names may not resolve at first.
	peerWait time.Duration
	// replaceVoterAfter is how long a voter may be unresponsive before a spare takes over its vote. It is longer than a
	// restart, so that a rolling upgrade changes no roles.
	replaceVoterAfter time.Duration
	removeAfter       time.Duration // delay before an unresponsive non-voter is removed
	// removeEphemeralAfter replaces removeAfter for an ephemeral edge. Until that edge is removed, cluster-wide reports
	// wait for it and count as incomplete.
	removeEphemeralAfter time.Duration
}

func defaultMemberTiming() memberTiming {
	return memberTiming{
		queryTimeout:         2 * time.Second,
		minJoinBackoff:       time.Second,
		maxJoinBackoff:       15 * time.Second,
		pulseInterval:        2 * time.Second,
		reconcileInterval:    2 * time.Second,
		minSteadyContact:     steadyContact,
		logUnreachableAfter:  5 * time.Second,
		configChangeTimeout:  5 * time.Second,
		deadCheckInterval:    10 * time.Second,
		peerWait:             15 * time.Second,
		replaceVoterAfter:    30 * time.Second,
		removeAfter:          72 * time.Hour,
		removeEphemeralAfter: 5 * time.Minute,
	}
}

// host is the part of the store that membership uses.
type host interface {
	id() raft.ServerID
	log() *zap.Logger
	now() time.Time
	exiting() bool
	clusterConfig() *Cluster
	currentRaftNode() *raftNode // may be stopped; nil before the first start
	stoppedReason() string      // why raft does not run, or ""
	storageFailure() error      // the current storage error, or nil
	releaseLocksToLeave(context.Context)

	propose(context.Context, state.Command) (state.Outcome, error)
	callPeer(ctx context.Context, address, method string, in, out any) error
	callLeader(ctx context.Context, method string, in, out any) error

	runInBackground(job func())             // runs job in its own goroutine, so that it can restart raft
	restartRaft(between func() error) error // stops raft, calls the function, and starts raft again
	bootstrapAs(servers []raft.Server) error
	dropCluster(joining string) error
	finishRecovery(context.Context) error
	divergenceReason() string              // why the state must be replaced, or ""
	startRepair(why string, from nodeInfo) // replaces the state with that of from's leader
	checkNoLeader(context.Context, []raft.Server) error
	stopRaftForGood() // stops raft permanently; the last state is still served
}

// membership tracks the members of the cluster, including this node, and handles joining and leaving. It lives as long
// as the store.
type membership struct {
	host
	db             *state.DB
	leadership     *leadership
	addresses      *wire.Addresses // the addresses that the raft transport dials
	pledge         *form.Pledge    // which cluster this node has promised to join or form
	bootstrapper   *form.Bootstrapper
	contacts       *contacts
	autopilot      *autopilot
	nonce          string // identifies this process
	supportedLevel int    // the highest supported feature level (version of the log format)
	started        time.Time
	timing         memberTiming
	resolver       resolver

	copyCheck       sync.Once              // see confirmOwnServerID
	forming         atomic.Bool            // a bootstrap is in progress
	joinProblem     atomic.Pointer[string] // why this node has not been admitted yet; "" once it has
	wakeMaintenance chan struct{}          // wakes maintainMembership, to join or report status now

	mu                      sync.Mutex
	joinAddresses           []string // addresses to join through, from Node.Join or a repair
	joinTarget              string   // the cluster that this node asked to join; not persisted
	removed                 bool
	confirmed               bool   // a leader has confirmed membership since this process started
	replacedReason          string // why this process must stop using its server ID, or ""
	problemReportedByLeader string // why the leader cannot reach or does not promote this server, or ""

	// decidedAt is when a leader last said whether this server is a member.
	decidedAt time.Time

	strayFrom string    // address of the last caller of serveStray
	strayAt   time.Time // when it called
}

func (s *store) newMembership() *membership {
	ms := &membership{
		host:            s,
		db:              s.db,
		leadership:      &s.leadership,
		addresses:       &s.addresses,
		pledge:          s.clusterPledge,
		nonce:           randomHex(8),
		supportedLevel:  cmp.Or(s.cfg.level, state.FeatureLevel),
		timing:          s.cfg.timing.members,
		resolver:        net.DefaultResolver,
		started:         time.Now(),
		wakeMaintenance: make(chan struct{}, 1),
		contacts:        &contacts{self: s.id, addresses: &s.addresses, byID: map[string]*contact{}},
	}

	ms.autopilot = &autopilot{membership: ms, wake: make(chan struct{}, 1)}
	ms.bootstrapper = form.New(formHost{ms}, ms.pledge)
	return ms
}

// methods returns the membership RPC handlers.
func (ms *membership) methods() map[string]method {
	all := map[string]method{
		"hello":     ms.serveHello,
		methodPulse: ms.withSourceRecorded(ms.servePulse),
		methodStray: withJSON(ms.serveStray),
		"join":      ms.withSourceRecorded(withJSON(ms.autopilot.serveJoin)),
		"reach":     withJSON(ms.serveReach),
		"remove":    withJSON(ms.autopilot.serveRemove),
		"removed":   ms.serveRemoved,
		"transfer":  withJSON(ms.autopilot.serveTransfer),
	}
	for _, name := range form.Methods() {
		all[name] = ms.serveForming(name)
	}
	return all
}

// allowsOtherClusters reports whether servers of other clusters may call the named RPC. They need these RPCs to find
// out that this server is in a different cluster, and to follow a recovery.
func allowsOtherClusters(name string) bool {
	return slices.Contains([]string{"hello", methodPulse, "join", methodStray, "snapshot"}, name)
}

// currentRaft returns the current raft instance, which may be stopped, or nil before the first start.
func (ms *membership) currentRaft() *raft.Raft {
	if rn := ms.currentRaftNode(); rn != nil {
		return rn.raft
	}
	return nil
}

// servers returns the servers in this node's raft configuration. The list is empty until the node is in a cluster.
func (ms *membership) servers() []raft.Server {
	if rn := ms.currentRaftNode(); rn != nil && rn.raft != nil {
		return rn.servers()
	}
	return nil
}

// advertisedAddress returns the address at which peers reach this server, or "" if it has no cluster port.
func (ms *membership) advertisedAddress() string {
	if rn := ms.currentRaftNode(); rn != nil && rn.hasClusterPort {
		return string(rn.address)
	}
	return ""
}

// isSettledLeader reports whether this server is the leader and has applied all entries of earlier terms.
func (ms *membership) isSettledLeader() bool {
	rn := ms.currentRaftNode()
	if rn == nil || rn.raft == nil {
		return false
	}
	l, _ := ms.leadership.get()
	return l.isSelf && rn.settledTerm.Load() == l.term
}

// wake signals c without blocking.
func wake(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default: // a wakeup is already pending
	}
}

// memberRecord is the replicated record of a server. It is written only when the server's details change, never
// periodically.
type memberRecord struct {
	Name    string     `json:"name"`
	Address string     `json:"address"`
	Role    MemberRole `json:"role"` // Voter or Edge, as configured
	Version string     `json:"version,omitempty"`
	Level   int        `json:"level"`
	// Nonce is a random ID of the member's current process, and Before holds the nonces of its earlier processes. An
	// earlier process that is still running reveals that the data directory was copied.
	Nonce  string   `json:"nonce"`
	Before []string `json:"before,omitempty"`
	// Ephemeral is a copy of [nodeInfo.Ephemeral].
	Ephemeral bool `json:"ephemeral,omitempty"`
}

// maxNonces limits the process IDs (nonces) kept per member, in memberRecord.Before and in [appliedByProcess].
const maxNonces = 32

func memberKey(id string) resource.Key { return resource.Key{Kind: state.Member, Name: id} }

// readMemberRecords returns the member records and their versions, by server ID.
func (ms *membership) readMemberRecords() (map[string]memberRecord, map[string]uint64, error) {
	records := map[string]memberRecord{}
	versions := map[string]uint64{}
	err := ms.db.View(func(r *state.Reader) error {
		for rec, err := range r.List(state.Member, "") {
			if err != nil {
				return err
			}

			var member memberRecord
			if err := json.Unmarshal(rec.Data, &member); err != nil {
				return fmt.Errorf("member %s: %w", rec.Key.Name, err)
			}
			records[rec.Key.Name] = member
			versions[rec.Key.Name] = rec.Version
		}
		return nil
	})
	return records, versions, err
}

func findServer(servers []raft.Server, id string) (raft.Server, bool) {
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id })
	if i < 0 {
		return raft.Server{}, false
	}
	return servers[i], true
}

// lastKnownAddress returns the address that a server last reported, or else its address in the configuration.
func (ms *membership) lastKnownAddress(server raft.Server) string {
	return string(ms.addresses.LatestOr(server.ID, server.Address))
}
