package raftstorage

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// The feature level is the version of the log's format. Any change to the format or meaning of commands gets a new
// level; see [state.FeatureLevel]. Such commands are proposed only once every member supports the level, and older
// servers cannot join from then on.

// featureLevelOp returns the operation that stores the cluster's feature level.
func featureLevelOp(level int) (state.Op, error) {
	data, err := json.Marshal(level)
	return state.Op{Key: state.ClusterLevelKey(), Data: data}, err
}

// usedFeatureLevel returns the cluster's feature level. Commands of a higher level must not be proposed.
func (ms *membership) usedFeatureLevel() int {
	stored, _ := ms.db.ClusterLevel() //nolint:errcheck // fails only after close
	return max(stored, state.BaseLevel)
}

// requireFeatureLevel returns an error if commands of this level cannot be proposed yet; see [state.Command.Level].
func (ms *membership) requireFeatureLevel(level int) error {
	if level <= state.BaseLevel {
		return nil // whatever level is stored
	}

	used, err := ms.db.ClusterLevel()
	if err != nil {
		return closedError()
	}

	if level > used {
		return resource.Errorf(
			resource.Conflict,
			"not all members of the cluster support this kind of change yet: %s",
			ms.upgradeHint(level),
		)
	}
	return nil
}

// upgradeHint tells the operator which members must be started or upgraded for the cluster to reach a feature level.
func (ms *membership) upgradeHint(level int) string {
	records, _, _ := ms.readMemberRecords() // on error, every server is listed as not started
	var steps []string
	for _, server := range ms.servers() {
		switch record := records[string(server.ID)]; {
		case server.ID == ms.id(): // this node supports it
		case record.Level == 0: // it has never reported its status
			steps = append(steps, fmt.Sprintf("start server %s at %s", server.ID, server.Address))
		case record.Level < level:
			steps = append(steps, fmt.Sprintf(
				"upgrade %s, which has version %s",
				cmp.Or(record.Name, string(server.ID)),
				cmp.Or(record.Version, "unknown"),
			))
		}
	}

	if steps == nil {
		return "try again"
	}
	return strings.Join(steps, "; ")
}

// queryCommonLevel queries the servers of a new cluster, and returns the highest feature level that they all support.
// For a server that does not respond, it uses the level from an earlier response. If there is none, it returns 0.
func (ms *membership) queryCommonLevel(ctx context.Context) int {
	servers := ms.servers()
	infos, errs := ms.queryMembers(ctx, servers)

	common := ms.supportedLevel
	for i, server := range servers {
		level := infos[i].Level
		if errs[i] != nil {
			level = ms.contacts.get(string(server.ID)).level
		}
		common = min(common, level)
	}
	return common
}

// awaitFeatureLevel is like [membership.requireFeatureLevel], but waits if the cluster's feature level may be about to
// rise. In a new cluster, it rises as soon as all members have reported their levels.
func (ms *membership) awaitFeatureLevel(ctx context.Context, level int) error {
	err := ms.requireFeatureLevel(level)
	if err == nil || !ms.levelMayRise(level) {
		return err
	}

	ctx, cancel := context.WithTimeout(ctx, ms.timing.configChangeTimeout)
	defer cancel()
	_ = pollUntil(ctx, func() bool { // on timeout, err has the reason
		err = ms.requireFeatureLevel(level)
		return err == nil || !ms.levelMayRise(level)
	})
	return err
}

// levelMayRise reports whether the cluster may soon reach the given feature level. That is the case if all members
// support it, or if some member has not reported its level yet.
func (ms *membership) levelMayRise(level int) bool {
	records, _, err := ms.readMemberRecords()
	if err != nil {
		return false
	}
	common := ms.commonFeatureLevel(ms.servers(), records)
	return common == 0 || common >= level
}

// commonFeatureLevel returns the highest feature level that all servers support, or 0 if one has no member record yet.
func (ms *membership) commonFeatureLevel(servers []raft.Server, records map[string]memberRecord) int {
	common := ms.supportedLevel
	for _, server := range servers {
		if server.ID != ms.id() {
			common = min(common, records[string(server.ID)].Level)
		}
	}
	return common
}
