package adminext

import (
	"fmt"
	"slices"
	"strings"
)

// splitBrainAdvice returns advice for a cluster that has split in two because it was recovered without some of its
// members. Only an operator can decide which cluster to keep.
func splitBrainAdvice(s Status) []string {
	problem := fmt.Sprintf(
		"another cluster was recovered: %s; this node is in cluster %s", otherClusterIDs(s), s.ClusterID,
	)
	if s.Leader == "" {
		problem += ", which has no leader"
	} else {
		problem += ", and both may accept writes (split brain)"
	}

	steps := []string{problem + ": decide which one to keep, and empty the data_dir of the other's members"}
	if addresses := otherClusterAddresses(s); addresses != "" {
		steps = append(steps, fmt.Sprintf(
			"to keep the OTHER cluster, empty THIS node's data_dir: stop Caddy here, delete the contents of data_dir, and restart with join %s; data that only this node has will be lost",
			addresses,
		))
	}

	for _, m := range s.Members {
		hasMoved := m.ClusterID != "" // ClusterID is set only for a member that has joined another cluster
		if hasMoved && s.Leader != "" {
			steps = append(steps, fmt.Sprintf(
				"to keep THIS cluster: stop Caddy on %s, run dgate-cli cluster remove %s here, then restart that node with an empty data_dir and join %s; data that only it has will be lost",
				displayName(m),
				m.ID,
				joinAddress(s),
			))
		}
	}
	return steps
}

// incompatibleMemberAdvice returns advice about members that are running but cannot communicate with this node, for
// example because their cluster secret differs. The operator must not treat them as lost, because removing them or
// running "cluster recover" would destroy the cluster.
func incompatibleMemberAdvice(s Status) []string {
	otherMembers := 0
	var incompatible []Member
	for _, m := range s.Members {
		if m.Self {
			continue
		}
		otherMembers++
		if m.Apart != "" { // Apart says why the member cannot communicate with this node
			incompatible = append(incompatible, m)
		}
	}

	const advice = "no node is lost, so do not remove or recover: fix the configuration and reload"

	// If most other nodes are incompatible, the fault probably lies with this one.
	if len(incompatible) > 1 && 2*len(incompatible) > otherMembers {
		var reasons []string
		for _, m := range incompatible {
			if !slices.Contains(reasons, m.Apart) {
				reasons = append(reasons, m.Apart)
			}
		}
		return []string{
			fmt.Sprintf(
				"%d of the %d other nodes are running but incompatible with this one, which is probably misconfigured: %s; %s",
				len(incompatible),
				otherMembers,
				strings.Join(reasons, "; "),
				advice,
			),
		}
	}

	steps := []string{}
	for _, m := range incompatible {
		steps = append(steps, fmt.Sprintf("%s is running but incompatible: %s; %s", displayName(m), m.Apart, advice))
	}
	if len(steps) == 0 && s.Apart != "" {
		steps = append(steps, s.Apart) // why this node has no leader although its peers are running
	}
	return steps
}

// isAnyNodeCutOff reports whether this node or any member is running but cut off from its peers; see [Status.Apart].
func isAnyNodeCutOff(s Status) bool {
	return s.Apart != "" || slices.ContainsFunc(s.Members, func(m Member) bool { return m.Apart != "" })
}

// duplicateNameAdvice returns advice for each name that several members share.
func duplicateNameAdvice(s Status) []string {
	idsByName := map[string][]string{}
	var duplicates []string
	for _, m := range s.Members {
		if m.Name == "" || slices.Contains(idsByName[m.Name], m.ID) {
			continue
		}
		idsByName[m.Name] = append(idsByName[m.Name], m.ID)
		if len(idsByName[m.Name]) == 2 { // list each name only once
			duplicates = append(duplicates, m.Name)
		}
	}

	steps := []string{}
	for _, name := range duplicates {
		steps = append(steps, fmt.Sprintf(
			"%s are all named %s: give each a unique node_name", strings.Join(idsByName[name], ", "), name,
		))
	}
	return steps
}

// otherClusterIDs returns the comma-separated IDs of any other clusters that members now belong to, as happens when one
// of them runs "cluster recover". It returns "" if there are none.
func otherClusterIDs(s Status) string {
	return joinMovedMembers(s, ", ", func(m Member) string { return m.ClusterID })
}

// otherClusterAddresses lists the addresses of the members that now belong to another cluster.
func otherClusterAddresses(s Status) string {
	return joinMovedMembers(s, " ", func(m Member) string { return m.Address })
}

// joinMovedMembers joins the distinct values of one field of the members that now belong to another cluster.
func joinMovedMembers(s Status, separator string, field func(Member) string) string {
	var found []string
	for _, m := range s.Members {
		if text := field(m); m.ClusterID != "" && text != "" && !slices.Contains(found, text) {
			found = append(found, text)
		}
	}
	return strings.Join(found, separator)
}
