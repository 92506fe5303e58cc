package state

import (
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/change/candidate"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// FeatureLevel is the highest command level that this version understands. Each command declares the level that it
// needs. A command that needs more than FeatureLevel halts this node.
const FeatureLevel = 14

// level returns the [FeatureLevel] that a change type needs. A new type gets the next level, so that it is not
// proposed until all members understand it.
func (t changeType) level() int {
	switch t {
	case putResource, deleteResource, setClusterID, requireResource, replaceClusterID, restoreBackup:
		return 1
	case incrementResource:
		return LevelCounts
	}
	return FeatureLevel
}

const (
	// LevelAnew is the level of [Command.Anew].
	LevelAnew = 2
	// LevelUse adds resources with policies. Older versions would ignore the policies and leave routes unprotected.
	LevelUse = 3
	// LevelKeys adds consumers and their keys.
	LevelKeys = 4
	// LevelCounts adds document expiry and increments, on which older versions would diverge.
	LevelCounts = 5
	// LevelSchedules adds module schedules, which older versions would drop when they update a module.
	LevelSchedules = 6
	// LevelTrials adds tokens, candidates, and the authors of changes.
	LevelTrials = 7
	// LevelAccess adds strictPaths, the policy auth, and the policy options that came with them.
	LevelAccess = 8
	// LevelQuotas adds named rate limits and calendar periods. From this level on, a rate limit's counters do not
	// depend on its position in the list of policies.
	LevelQuotas = 9
	// LevelServices adds retryOn, totalTimeout, discovery, credential, clientCertificate, and mirroring to a service.
	LevelServices = 10
	// LevelRollouts adds candidates with steps or a namespace, and the record of applied resource files.
	LevelRollouts = 11
	// LevelRoutes adds the route fields "hosts", "when" and "rewrite", the namespace field "errors", and the options of
	// the validate policy that were introduced with them.
	LevelRoutes = 12
	// LevelTokens adds the llm policy, the rate limit option "count", and the jwt option "resource".
	LevelTokens = 13
	// LevelDeny adds "denyByDefault", "public", "literalPaths", the "guard" field of steps, and repeat counts in
	// conditions.
	LevelDeny = 14
)

// levelOfData returns the feature level that a resource needs, given its stored data.
func levelOfData(key resource.Key, data []byte) int {
	if key.Kind == Candidate && key.Namespace != "" { // older nodes do not support a candidate per namespace
		return max(LevelRollouts, levelOfCandidate(data))
	}
	if key.Kind == Candidate {
		return levelOfCandidate(data)
	}
	if key.Kind == Listed {
		return LevelRollouts
	}
	if k, ok := resource.ByName(key.Kind); ok {
		return k.LevelOf(data)
	}
	return 1
}

// levelOfCandidate returns the feature level that a candidate record needs. This includes the level of the command
// inside the record, because every node must understand that command to serve the canary.
func levelOfCandidate(data []byte) int {
	var record candidate.Record
	if json.Unmarshal(data, &record) != nil {
		return LevelTrials
	}
	cmd, err := Decode(record.Command)
	if err != nil || record.Aborted != "" { // an undecodable or aborted candidate is never served
		return LevelTrials
	}
	if record.Max4xx != nil { // an older leader would promote the canary without checking 4xx responses
		return max(LevelDeny, levelOf(cmd.changes))
	}
	if record.Schedule != nil || record.Seed != "" {
		return max(LevelRollouts, levelOf(cmd.changes))
	}
	return max(LevelTrials, levelOf(cmd.changes))
}

// levelOfExpiry returns the level that a resource's expiry needs.
func levelOfExpiry(expires int64) int {
	if expires != 0 {
		return LevelCounts
	}
	return 1
}

// levelOf returns the highest level that any of the changes needs.
func levelOf(changes []change) int {
	level := 1
	for _, c := range changes {
		level = max(level, c.typ.level(), levelOfData(c.key, c.data), levelOfExpiry(c.expires))
	}
	return level
}

// levelWith returns the level that the command needs with the given changes.
func (c *Command) levelWith(changes []change) int {
	level := levelOf(changes)
	if c.Anew {
		level = max(level, LevelAnew)
	}
	if c.Origin != nil {
		level = max(level, LevelTrials)
	}
	if c.Origin != nil && c.Origin.Canary.ID != "" {
		level = max(level, LevelRollouts)
	}
	return level
}

// Level is the [FeatureLevel] that all members must have before the command can be proposed.
func (c *Command) Level() int {
	// Passing c.changes is unnecessary, because Decode copies the changes into the fields that are checked below.
	level := c.levelWith(nil)
	for _, op := range c.Ops {
		level = max(level, op.changeType().level(), levelOfData(op.Key, op.Data), levelOfExpiry(expiryOf(op.Expires)))
	}
	switch {
	case c.Restore != nil:
		level = max(level, restoreBackup.level())
	case c.ClusterID != "" && c.ReplaceID:
		level = max(level, replaceClusterID.level())
	case c.ClusterID != "":
		level = max(level, setClusterID.level())
	}
	return level
}

// UsedLevel is the [FeatureLevel] that all members have agreed on, as far as this node has applied the log.
func (db *DB) UsedLevel() int {
	level := 1
	_ = db.View(func(r *Reader) error { // a closed database reports level 1
		record, found, err := r.Get(resource.Key{Kind: Setting, Name: "level"})
		if err != nil || !found {
			return err
		}
		return json.Unmarshal(record.Data, &level)
	})
	return level
}
