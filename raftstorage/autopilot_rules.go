package raftstorage

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
)

// Conditions for promotion. Servers join as non-voters and are promoted only once they are healthy, because an
// unreachable voter raises the quorum without contributing to it. A one-node cluster that promoted such a server could
// never commit again, not even to remove that server.
const (
	steadyContact = 2 * time.Second // required uninterrupted contact with the leader
	maxLag        = 250             // limit on lag, in log entries
	defaultVoters = 3
	maxVoters     = 5
)

// candidate holds the facts from which the leader decides whether to promote or demote a server. It is unrelated to
// raft's candidate state.
type candidate struct {
	id             string
	voter          bool          // the raft configuration lists the server as a voter
	edge           bool          // configured never to vote
	followingFor   time.Duration // duration of uninterrupted contact with this leader; 0 if not following
	downtime       time.Duration // how long the server has not responded to this leader; 0 if it responds
	lag            uint64        // number of entries by which the server's log trails the leader's
	reachesLeader  bool          // the server has reached the leader at the leader's advertised address
	level          int           // the highest feature level (log format version) that the server supports
	unreachable    string        // why the server is unreachable although it is running, or ""
	storageProblem string        // the server's storage error, or ""
	applyLag       uint64        // how far the server's applied index trails the leader's

	// reachProblem says why a voter cannot connect to the server. It is "" if all voters can, and reachNotChecked
	// before the check.
	reachProblem string
}

// reachNotChecked is the value of candidate.reachProblem until the voters have tried to connect to the candidate.
const reachNotChecked = "the voters have not tried to reach it yet"

// promotionProblem says why the non-voter c cannot be promoted, or returns "". level is the cluster's feature level,
// and steady is how long c must have been in uninterrupted contact with the leader.
func (c candidate) promotionProblem(level int, steady time.Duration) string {
	return cmp.Or(c.healthProblem(level, steady), c.reachProblem)
}

// healthProblem is like promotionProblem but skips the reachability check.
func (c candidate) healthProblem(level int, steady time.Duration) string {
	switch {
	case c.unreachable != "":
		return c.unreachable
	case c.storageProblem != "":
		return "it is not promoted while its storage is failing: " +
			strings.TrimPrefix(c.storageProblem, "the storage of this node fails: ")
	case c.followingFor == 0:
		return adminapi.NotFollowing
	case !c.reachesLeader:
		return "it has not reached the leader at its advertised address"
	case c.level < level:
		return fmt.Sprintf("it supports feature level %d and the cluster uses level %d: upgrade it", c.level, level)
	case c.followingFor < steady:
		return "it is promoted once it has been stable for a few seconds"
	case c.lag >= maxLag:
		return fmt.Sprintf("it is %d entries behind", c.lag)
	case c.applyLag >= maxLag:
		return fmt.Sprintf("it has the log, but its state is %d entries behind", c.applyLag)
	}
	return ""
}

// findVacancy reports whether the cluster needs a new voter, because it has fewer than target or because one has been
// down for longer than maxDowntime. In the second case, replaced is the ID of that voter.
func findVacancy(servers []candidate, target int, maxDowntime time.Duration) (hasVacancy bool, replaced string) {
	if countVoters(servers) < target {
		return true, ""
	}
	for _, c := range servers {
		if c.voter && c.downtime > maxDowntime {
			return true, c.id
		}
	}
	return false, ""
}

// pickPromotion returns the ID of the spare to promote, or "". A spare is a non-voter that is allowed to vote, unlike
// an edge. Servers are promoted one at a time, and only if hasVacancy is true. problems explains, by server ID, why the
// other spares are not promoted. See promotionProblem for level and steady.
func pickPromotion(
	servers []candidate, hasVacancy bool, level int, steady time.Duration,
) (promoted string, problems map[string]string) {
	problems = map[string]string{}
	voters := countVoters(servers)

	// Prefer the spare that has been in contact with the leader for longest.
	spares := slices.DeleteFunc(slices.Clone(servers), func(c candidate) bool { return c.voter || c.edge })
	slices.SortFunc(spares, func(a, b candidate) int {
		return cmp.Or(cmp.Compare(b.followingFor, a.followingFor), cmp.Compare(a.id, b.id))
	})

	for _, spare := range spares {
		problem := spare.promotionProblem(level, steady)
		switch {
		case problem == "" && hasVacancy && promoted == "":
			promoted = spare.id
		case !hasVacancy && (problem == "" || problem == reachNotChecked): // healthy, but not needed
			problems[spare.id] = adminapi.SpareProblem(voters)
		case problem == "":
			problems[spare.id] = "" // eligible, but only one server is promoted per pass
		default:
			problems[spare.id] = problem
		}
	}
	return promoted, problems
}

// pickDemotion returns the ID of a voter that is configured as an edge, or "". It never picks the last voter.
func pickDemotion(servers []candidate) string {
	voters := countVoters(servers)
	for _, c := range servers {
		if c.voter && c.edge && voters > 1 {
			return c.id
		}
	}
	return ""
}

func countVoters(servers []candidate) (voters int) {
	for _, c := range servers {
		if c.voter {
			voters++
		}
	}
	return voters
}

func quorum(voters int) int { return voters/2 + 1 }

// voterTarget returns the desired number of voters in a cluster that is configured to expect that many servers.
func voterTarget(expect int) int { return min(max(defaultVoters, expect), maxVoters) }
