package raftstorage

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// memberWait is how long Members waits for responses.
const memberWait = time.Second

// Members lists the cluster's servers, sorted by ID. It queries each for up to a second; one that does not respond is
// listed with its recorded details.
func (n *Node) Members(ctx context.Context) ([]Member, error) {
	s, err := n.currentStore()
	if err != nil {
		return nil, err
	}

	records, _, err := s.membership.readMemberRecords()
	if err != nil {
		return nil, err
	}
	servers := s.membership.servers()
	if len(servers) == 0 {
		return []Member{}, nil
	}

	queryCtx, cancel := context.WithTimeout(ctx, memberWait)
	defer cancel()
	infos, errs := s.membership.queryMembers(queryCtx, servers)

	leaderInfo := leaderReport(infos, errs)
	members := make([]Member, len(servers))
	for i, server := range servers {
		m := describeMember(server, records[string(server.ID)], infos[i], errs[i], leaderInfo)
		m.Self = server.ID == s.id()

		responded := errs[i] == nil
		if skew := s.describeClockSkew(server.ID); skew != "" && responded {
			m.Problem = strings.TrimSuffix(skew+"; "+m.Problem, "; ")
		}

		// If neither this node nor any leader's report shows a leader, but this member follows a working one, say so.
		localLeader, _ := s.leadership.get()
		seesNoLeader := !localLeader.known() && leaderInfo.ID == ""
		if seesNoLeader && responded && infos[i].hasLiveLeader() {
			m.Problem = adminapi.OtherLeaderProblem(infos[i].Leader)
		}

		m.Address = s.membership.lastKnownAddress(server)
		if m.Self {
			m.Address = s.membership.advertisedAddress()
		}
		members[i] = m
	}

	slices.SortFunc(members, func(a, b Member) int { return cmp.Compare(a.ID, b.ID) })
	return members, nil
}

// leaderReport returns the leader's own report among the results of querying the members, or the zero value if no
// leader has responded.
func leaderReport(infos []nodeInfo, errs []error) nodeInfo {
	for i, info := range slices.Backward(infos) {
		if errs[i] == nil && info.ID != "" && info.ID == info.Leader {
			return info
		}
	}
	return nodeInfo{}
}

// Roles counts the cluster's members by role, using only local state.
func (n *Node) Roles() map[MemberRole]int {
	count := map[MemberRole]int{Voter: 0, NonVoter: 0, Edge: 0}
	s, err := n.currentStore()
	if err != nil {
		return count
	}

	records, _, _ := s.membership.readMemberRecords() // on error, edges count as non-voters
	for _, server := range s.membership.servers() {
		count[roleIn(server, records[string(server.ID)])]++
	}
	return count
}

// Remove removes a member by ID or unique name. It fails with the code conflict if the remaining voters would lack
// quorum, unless force is set. Even then the change itself needs a quorum; if that is lost, see [Node.Recover].
func (n *Node) Remove(ctx context.Context, id string, force bool) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	return s.membership.remove(ctx, id, force)
}

// Leave removes this node from its cluster. It keeps serving its last state, read-only. The only voter cannot leave:
// the error has the code conflict.
func (n *Node) Leave(ctx context.Context) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}
	return s.membership.leave(ctx)
}

// Transfer transfers leadership to the member with the given ID or name. An empty string selects a healthy voter.
func (n *Node) Transfer(ctx context.Context, to string) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	if len(votersOf(s.membership.servers())) <= 1 {
		return resource.Errorf(resource.Conflict, "there is no other voter to become leader")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.cfg.timing.proposeTimeout, errors.New("timed out"))
	defer cancel()
	return s.rpc.callLeader(ctx, "transfer", serverRequest{ID: to}, nil)
}

// Join joins the cluster at addresses, which have the form of [Cluster.Join]. It fails on a node that has user data,
// which would be lost. The error gives the result for each address; if its code is no_leader, the node keeps trying in
// the background.
func (n *Node) Join(ctx context.Context, addresses []string) error {
	s, err := n.currentStore()
	if err != nil {
		return err
	}

	c := s.clusterConfig()
	if c == nil {
		return standaloneError()
	}
	if c.lacksCredentials() {
		return resource.Errorf(
			resource.Conflict, "this node has no secret to authenticate with: set secret (or tls) in its cluster block",
		)
	}

	for _, a := range addresses {
		if err := CheckJoin(a); err != nil {
			return &resource.Error{Code: resource.BadRequest, Message: err.Error(), Err: err}
		}
	}
	if len(addresses) == 0 {
		return resource.Errorf(resource.BadRequest, "name at least one member to join")
	}
	return s.membership.joinNowThrough(ctx, addresses)
}
