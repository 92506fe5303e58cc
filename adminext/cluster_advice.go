package adminext

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/adminapi"
)

// maxUnreportedLag is how many log entries a member may lag before the status reports it.
const maxUnreportedLag = 1000

// maxListedProblems is the maximum number of service problems that operatorAdvice lists. The same limit applies
// separately to modules that fail to load.
const maxListedProblems = 10

// operatorAdvice returns suggested actions for the operator, most important first.
func operatorAdvice(s Status) []string {
	advice := []string{}
	add := func(format string, args ...any) { advice = append(advice, fmt.Sprintf(format, args...)) }

	// Only the most serious problem with this node's membership is reported. Here and below, a text field of the status
	// describes a problem, and is empty if there is none.
	switch {
	case s.Superseded && s.Diverged != "":
		add("this node has diverged from the leader: %s; then restart Caddy here", s.Diverged)
	case s.Diverged != "":
		add("this node has diverged from the leader and is rejoining: %s; if this lasts, see its log", s.Diverged)
	case s.Superseded:
		add(
			"this node stopped participating because another process has its ID, from a copied data directory: " +
				"restart Caddy here with an empty data_dir; to move that node here, stop it and restart this one",
		)
	case s.Removed:
		add(
			"this node was removed from the cluster and serves its last known state: stop it; to rejoin, start it with an empty data_dir and with join",
		)
	case s.Joining != "":
		add("%s", s.Joining)
		// Some members now belong to another cluster, as happens when one of them runs "cluster recover".
	case otherClusterIDs(s) != "":
		advice = append(advice, splitBrainAdvice(s)...)
	}

	if s.Halted != "" {
		add("this node has stopped applying changes: %s", s.Halted)
	}
	if s.Storage != "" && s.Storage != storageOK {
		add("this node: %s", s.Storage)
	}
	// Rebuilt says why the node rebuilt its state at startup, and where it kept the old files, if it did.
	if adminapi.MentionsKeptFiles(s.Rebuilt) {
		add("%s. Keep them for diagnosis, or delete them", s.Rebuilt)
	}
	if s.Secrets != "" {
		add("secrets cannot be read here: %s", s.Secrets)
	}
	if s.Table.Error != "" {
		add("routing still uses the previous version of some resources: %s", s.Table.Error)
	}
	if s.Table.Policies != "" {
		add("this node responds with 503 on routes whose policy failed to load: %s", s.Table.Policies)
	}

	failedModules := 0
	for _, fault := range s.SelfCheck { // other kinds of fault were reported above, from their own status fields
		switch {
		case fault.Check == adminapi.CheckLeader && s.Leader != "":
			add("%s", fault.Error)
		case fault.Check == adminapi.CheckModules:
			failedModules++
			if failedModules <= maxListedProblems {
				add("this node cannot load %s", fault.Error)
			}
		}
	}
	if more := failedModules - maxListedProblems; more > 0 {
		add("%d more modules fail to load: see the field selfCheck", more)
	}

	if warning := s.Backup.failureWarning(); warning != "" {
		add("%s", warning)
	}

	outsideCluster := s.Superseded || s.Removed || s.Joining != ""
	if len(advice) > 0 && outsideCluster {
		return advice // this node's view of the other members is stale
	}

	advice = append(advice, memberAdvice(s)...)
	serviceProblems := s.Services
	advice = append(advice, serviceProblems[:min(len(serviceProblems), maxListedProblems)]...)
	if more := len(serviceProblems) - maxListedProblems; more > 0 {
		add("services have %d more problems: see the field services", more)
	}
	return advice
}

// memberAdvice returns the suggested actions that concern members: incompatible members, a missing leader, each
// member's own problem, duplicate names, mixed versions, and too few voters to survive a failure.
func memberAdvice(s Status) []string {
	advice := []string{}
	add := func(format string, args ...any) { advice = append(advice, fmt.Sprintf(format, args...)) }

	voters := 0
	reachableVoters := 0
	nonvoters := 0
	versions := map[string]bool{}
	for _, m := range s.Members {
		if m.Role == "voter" {
			voters++
			if m.Reachable {
				reachableVoters++
			}
		}
		if m.Role == "nonvoter" { // includes spare nodes, which are promoted when the cluster needs another voter
			nonvoters++
		}
		if m.Version != "" {
			versions[m.Version] = true
		}
	}

	advice = append(advice, incompatibleMemberAdvice(s)...)

	peerHasLeader := slices.ContainsFunc(s.Members, func(m Member) bool {
		return adminapi.IsOtherLeaderProblem(m.Problem)
	})
	leaderless := s.Leader == "" && voters > 0 && !peerHasLeader
	// A split cluster and nodes that are cut off have their own advice, which replaces the advice on a missing leader.
	if leaderless && otherClusterIDs(s) == "" && !isAnyNodeCutOff(s) {
		if quorum := voters/2 + 1; reachableVoters < quorum {
			add(
				"no quorum: %d of %d voters are reachable, and %d are required for writes: start the others or fix the network. If they are permanently lost, make sure that they cannot start, then run: dgate-cli cluster recover --yes",
				reachableVoters,
				voters,
				quorum,
			)
		} else {
			add(
				"there is no leader, though %d of %d voters are reachable: one should be elected within seconds; if not, check that the voters can reach each other",
				reachableVoters,
				voters,
			)
		}
	}

	advice = append(advice, memberProblemAdvice(s)...)
	advice = append(advice, duplicateNameAdvice(s)...)
	if len(versions) > 1 {
		add("the nodes run different versions: upgrade the rest, one at a time")
	}

	switch {
	case !s.Clustered || s.Leader == "" || nonvoters > 0: // adding voters is impossible, or can be left to promotion
	case voters == 1:
		add("no failure tolerance: add two more voters (use the same cluster block with join %s)", joinAddress(s))
	case voters == 2:
		add("no failure tolerance: add one more voter (use the same cluster block with join %s)", joinAddress(s))
	}
	return advice
}

// memberProblemAdvice describes the members that are unreachable, report a problem, lag behind, or have failing
// storage.
func memberProblemAdvice(s Status) []string {
	var advice []string
	add := func(format string, args ...any) { advice = append(advice, fmt.Sprintf(format, args...)) }

	for _, m := range s.Members {
		name := displayName(m)
		switch {
		// The member now belongs to another cluster (ClusterID), or is running but cannot communicate with this node
		// (Apart).
		case m.ClusterID != "", m.Apart != "":
			continue // splitBrainAdvice or incompatibleMemberAdvice reports this member
		case !m.Self && !m.Reachable && s.Leader == "": // do not suggest removing the member: that needs a leader
			add("%s does not respond", name)
			continue
		case !m.Self && !m.Reachable:
			add("%s is unreachable: start it, or if it is lost: dgate-cli cluster remove %s", name, m.ID)
			continue
		case adminapi.IsSpareProblem(m.Problem): // a spare node needs no action from the operator
		case m.Self && m.Problem == adminapi.DescribeFailedChecks(m.FailedChecks): // operatorAdvice has the details
		case m.Problem != "":
			add("%s: %s", name, m.Problem)
		case m.Lag > maxUnreportedLag:
			add("%s is %d entries behind: check its disk and network speed", name, m.Lag)
		}

		if !m.Self && m.Storage != "" && m.Storage != storageOK {
			add("%s: storage failure: %s", name, strings.TrimPrefix(m.Storage, "the storage of this node fails: "))
		}
	}
	return advice
}

// joinAddress returns this node's cluster address, which a new node can use to join, or a placeholder if it has none.
func joinAddress(s Status) string {
	for _, m := range s.Members {
		if m.Self && m.Address != "" {
			return m.Address
		}
	}
	return "<address of this node>"
}

// displayName returns a member's name or ID, with its address.
func displayName(m Member) string {
	text := cmp.Or(m.Name, m.ID)
	if m.Address != "" {
		text += " (" + m.Address + ")"
	}
	return text
}

// storageOK is the status of healthy storage.
const storageOK = "ok"
