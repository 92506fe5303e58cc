package adminext

import (
	"fmt"
	"slices"
	"strings"
)

// splitBrainSteps returns advice for a cluster that has split in two because it was recovered without some of its
// members. Only an operator can decide which cluster to keep.
func splitBrainSteps(s Status) []string {
	why := fmt.Sprintf("another cluster was recovered: %s; this node is in cluster %s", moved(s), s.ClusterID)
	if s.Leader == "" {
		why += ", which has no leader"
	} else {
		why += ", and both may accept writes (split brain)"
	}
	todo := []string{why + ": decide which one to keep, and empty the data_dir of the other's members"}
	if to := movedTo(s); to != "" {
		todo = append(todo, fmt.Sprintf(
			"to keep the OTHER cluster, empty THIS node's data_dir: stop Caddy here, delete the contents of data_dir, and restart with join %s; data that only this node has will be lost",
			to,
		))
	}
	for _, m := range s.Members {
		if m.ClusterID != "" && s.Leader != "" {
			todo = append(todo, fmt.Sprintf(
				"to keep THIS cluster: stop Caddy on %s, run dgate-cli cluster remove %s here, then restart that node with an empty data_dir and join %s; data that only it has will be lost",
				displayName(m),
				m.ID,
				addressOf(s),
			))
		}
	}
	return todo
}

// incompatibleSteps returns advice about members that are running but cannot communicate with this node, for example
// because their cluster secret differs. The operator must not treat them as lost, because removing them or running
// "cluster recover" would destroy the cluster.
func incompatibleSteps(s Status) []string {
	others := 0
	var found []Member
	for _, m := range s.Members {
		switch {
		case m.Self:
		case m.Apart != "":
			found = append(found, m)
			others++
		default:
			others++
		}
	}
	const kept = "no node is lost, so do not remove or recover: fix the configuration and reload"
	if len(found) > 1 && 2*len(found) > others {
		var reasons []string
		for _, m := range found {
			if text := m.Apart; !slices.Contains(reasons, text) {
				reasons = append(reasons, text)
			}
		}
		return []string{
			fmt.Sprintf(
				"%d of the %d other nodes are running but incompatible with this one, which is probably misconfigured: %s; %s",
				len(found),
				others,
				strings.Join(reasons, "; "),
				kept,
			),
		}
	}
	todo := []string{}
	for _, m := range found {
		todo = append(todo, fmt.Sprintf("%s is running but incompatible: %s; %s", displayName(m), m.Apart, kept))
	}
	if len(todo) == 0 && s.Apart != "" {
		todo = append(todo, s.Apart)
	}
	return todo
}

// anyApart reports whether this node or any member is running but cut off from its peers; see [Status.Apart].
func anyApart(s Status) bool {
	return s.Apart != "" || slices.ContainsFunc(s.Members, func(m Member) bool { return m.Apart != "" })
}

// sameNames returns advice for each name that several members share.
func sameNames(s Status) []string {
	ids := map[string][]string{}
	var names []string
	for _, m := range s.Members {
		if m.Name == "" || slices.Contains(ids[m.Name], m.ID) {
			continue
		}
		ids[m.Name] = append(ids[m.Name], m.ID)
		if len(ids[m.Name]) == 2 {
			names = append(names, m.Name)
		}
	}
	todo := []string{}
	for _, name := range names {
		todo = append(todo, fmt.Sprintf(
			"%s are all named %s: give each a unique node_name", strings.Join(ids[name], ", "), name,
		))
	}
	return todo
}

// moved returns the comma-separated IDs of any other clusters that members now belong to, as happens when one of them
// runs "cluster recover". It returns "" if there are none.
func moved(s Status) string { return ofMoved(s, ", ", func(m Member) string { return m.ClusterID }) }

// movedTo lists the addresses of the members that now belong to another cluster.
func movedTo(s Status) string { return ofMoved(s, " ", func(m Member) string { return m.Address }) }

func ofMoved(s Status, between string, what func(Member) string) string {
	var found []string
	for _, m := range s.Members {
		if text := what(m); m.ClusterID != "" && text != "" && !slices.Contains(found, text) {
			found = append(found, text)
		}
	}
	return strings.Join(found, between)
}
