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
// separately to modules that fail to load, and to certificates.
const maxListedProblems = 10

// operatorAdvice returns suggested actions for the operator, most important first.
func operatorAdvice(s Status) []string {
	advice := []string{}
	advice = append(advice, membershipAdvice(s)...)
	advice = append(advice, nodeAdvice(s)...)
	advice = append(advice, selfCheckAdvice(s)...)
	advice = append(advice, certificateAdvice(s.Certificates)...)
	if warning := s.Backup.failureWarning(); warning != "" {
		advice = append(advice, warning)
	}

	outsideCluster := s.Superseded || s.Removed || s.Joining != ""
	if len(advice) > 0 && outsideCluster {
		return advice // this node's view of the other members is stale
	}

	advice = append(advice, memberAdvice(s)...)
	return append(advice, serviceAdvice(s.Services)...)
}

// membershipAdvice describes the most serious problem with this node's membership, if there is one.
func membershipAdvice(s Status) []string {
	switch {
	case s.Superseded && s.Diverged != "":
		return []string{fmt.Sprintf("this node has diverged from the leader: %s; then restart Caddy here", s.Diverged)}
	case s.Diverged != "":
		return []string{fmt.Sprintf(
			"this node has diverged from the leader and is rejoining: %s; if this lasts, see its log", s.Diverged,
		)}
	case s.Superseded:
		return []string{
			"this node stopped participating because another process has its ID, from a copied data directory: " +
				"restart Caddy here with an empty data_dir; to move that node here, stop it and restart this one",
		}
	case s.Removed:
		return []string{
			"this node was removed from the cluster and serves its last known state: stop it; to rejoin, start it with an empty data_dir and with join",
		}
	case s.Joining != "":
		return []string{s.Joining}
	case otherClusterIDs(s) != "":
		return splitBrainAdvice(s)
	}
	return nil
}

// nodeAdvice describes the problems with this node's store, secrets and routing table.
func nodeAdvice(s Status) []string {
	var advice []string
	add := func(format string, args ...any) { advice = append(advice, fmt.Sprintf(format, args...)) }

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
	for _, guard := range s.Table.OpenGuards {
		add("routes respond with 503 until this guard is corrected: %s", guard)
	}
	return advice
}

// selfCheckAdvice describes the failed self-checks of the leader and of modules. Other kinds of fault are reported from
// their own status fields.
func selfCheckAdvice(s Status) []string {
	var advice []string
	failedModules := 0
	for _, fault := range s.SelfCheck {
		switch {
		case fault.Check == adminapi.CheckLeader && s.Leader != "":
			advice = append(advice, fault.Error)
		case fault.Check == adminapi.CheckModules:
			failedModules++
			if failedModules <= maxListedProblems {
				advice = append(advice, fmt.Sprintf("this node cannot load %s", fault.Error))
			}
		}
	}
	if more := failedModules - maxListedProblems; more > 0 {
		advice = append(advice, fmt.Sprintf("%d more modules fail to load: see the field selfCheck", more))
	}
	return advice
}

// serviceAdvice lists the first problems of services, and says how many more there are.
func serviceAdvice(problems []string) []string {
	more := len(problems) - maxListedProblems
	if more <= 0 {
		return problems
	}
	listed := slices.Clone(problems[:maxListedProblems])
	return append(listed, fmt.Sprintf("services have %d more problems: see the field services", more))
}

// certificateAdvice lists the first expiring certificates, and says how many more there are.
func certificateAdvice(notices []string) []string {
	more := len(notices) - maxListedProblems
	if more <= 0 {
		return notices
	}
	listed := slices.Clone(notices[:maxListedProblems])
	return append(listed, fmt.Sprintf("%d more certificates must be replaced: see the field certificates", more))
}

// memberAdvice returns the suggested actions that concern the members of the cluster.
func memberAdvice(s Status) []string {
	tally := tallyMembers(s.Members)
	advice := slices.Concat(
		incompatibleMemberAdvice(s),
		missingLeaderAdvice(s, tally),
		memberProblemAdvice(s),
		duplicateNameAdvice(s),
	)
	if len(tally.versions) > 1 {
		advice = append(advice, "the nodes run different versions: upgrade the rest, one at a time")
	}
	return append(advice, failureToleranceAdvice(s, tally)...)
}

// memberTally summarizes the members of a cluster.
type memberTally struct {
	voters          int
	reachableVoters int
	nonvoters       int             // includes spare nodes, which are promoted when the cluster needs another voter
	versions        map[string]bool // the versions that members run
}

func tallyMembers(members []Member) memberTally {
	tally := memberTally{versions: map[string]bool{}}
	for _, m := range members {
		switch m.Role {
		case "voter":
			tally.voters++
			if m.Reachable {
				tally.reachableVoters++
			}
		case "nonvoter":
			tally.nonvoters++
		}
		if m.Version != "" {
			tally.versions[m.Version] = true
		}
	}
	return tally
}

// missingLeaderAdvice says what to do if no member knows of a leader.
func missingLeaderAdvice(s Status, tally memberTally) []string {
	peerHasLeader := slices.ContainsFunc(s.Members, func(m Member) bool {
		return adminapi.IsOtherLeaderProblem(m.Problem)
	})
	if s.Leader != "" || peerHasLeader || tally.voters == 0 {
		return nil
	}
	if otherClusterIDs(s) != "" || isAnyNodeCutOff(s) {
		return nil // a split cluster and nodes that are cut off have their own advice
	}

	if quorum := tally.voters/2 + 1; tally.reachableVoters < quorum {
		return []string{
			fmt.Sprintf(
				"no quorum: %d of %d voters are reachable, and %d are required for writes: start the others or fix the network. If they are permanently lost, make sure that they cannot start, then run: dgate-cli cluster recover --yes",
				tally.reachableVoters,
				tally.voters,
				quorum,
			),
		}
	}
	return []string{
		fmt.Sprintf(
			"there is no leader, though %d of %d voters are reachable: one should be elected within seconds; if not, check that the voters can reach each other",
			tally.reachableVoters,
			tally.voters,
		),
	}
}

// failureToleranceAdvice suggests adding voters to a cluster that has too few to survive the loss of one.
func failureToleranceAdvice(s Status, tally memberTally) []string {
	if !s.Clustered || s.Leader == "" || tally.nonvoters > 0 {
		return nil // adding voters is impossible, or can be left to promotion
	}

	switch tally.voters {
	case 1:
		return []string{fmt.Sprintf(
			"no failure tolerance: add two more voters (use the same cluster block with join %s)", joinAddress(s),
		)}
	case 2:
		return []string{fmt.Sprintf(
			"no failure tolerance: add one more voter (use the same cluster block with join %s)", joinAddress(s),
		)}
	}
	return nil
}

// memberProblemAdvice describes the members that are unreachable, report a problem, lag behind, or have failing
// storage.
func memberProblemAdvice(s Status) []string {
	var advice []string
	add := func(format string, args ...any) { advice = append(advice, fmt.Sprintf(format, args...)) }

	for _, m := range s.Members {
		if m.ClusterID != "" || m.Apart != "" {
			continue // splitBrainAdvice or incompatibleMemberAdvice reports this member
		}

		name := displayName(m)
		if !m.Self && !m.Reachable {
			if s.Leader == "" { // do not suggest removing the member: that needs a leader
				add("%s does not respond", name)
			} else {
				add("%s is unreachable: start it, or if it is lost: dgate-cli cluster remove %s", name, m.ID)
			}
			continue
		}

		switch {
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
