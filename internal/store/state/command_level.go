package state

import (
	"encoding/json"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/rollout/candidate"
)

// A feature level is a version of what the log may contain. Each command declares the level that it needs. It is not
// proposed until all members support that level, and a node that does not stops applying the log there. Applying a
// command never depends on its level, so the log of any release can be replayed.
const (
	// BaseLevel is the feature level of the previous release, which is the oldest that may run in a cluster with this
	// one. Everything up to it needs no gate. Every command declares at least this level, so that a forgotten node of
	// an older release halts instead of misreading it.
	BaseLevel = 22

	// FeatureLevel is the highest feature level that this release supports. What the previous release would misread
	// needs this level.
	FeatureLevel = 23
)

// ClusterLevelKey returns the key of the record with the feature level that all members support.
func ClusterLevelKey() resource.Key { return resource.Key{Kind: Setting, Name: "level"} }

// ClusterLevel returns the feature level that a leader has stored, or 0. It is below [BaseLevel] from the upgrade of a
// stopped cluster of an older release until the first leader has raised it.
func (db *DB) ClusterLevel() (level int, err error) {
	rec, found, err := db.Get(ClusterLevelKey())
	if found {
		_ = json.Unmarshal(rec.Data, &level) // a leader has written valid JSON
	}
	return level, err
}

// Level returns the feature level that all members must have before the command can be proposed.
func (c *Command) Level() int {
	level := BaseLevel
	for _, op := range c.Ops {
		level = max(level, levelOfData(op.Key, op.Data))
	}
	return level
}

// levelOfData returns the feature level that a resource needs, given its stored data, or 0 if it needs none.
func levelOfData(key resource.Key, data []byte) int {
	if key.Kind == Candidate {
		return levelOfCandidate(data)
	}
	if k, ok := resource.KindByName(key.Kind); ok {
		return k.LevelOf(data)
	}
	return 0
}

// levelOfCandidate returns the feature level that a [Candidate] resource needs. That is the level of the pending change
// which it embeds, because every node must decode that command to serve canary traffic.
func levelOfCandidate(data []byte) int {
	var record candidate.Record
	if json.Unmarshal(data, &record) != nil {
		return 0
	}
	cmd, err := Decode(record.Command)
	if err != nil || record.Aborted != "" { // an undecodable or aborted candidate is never served
		return 0
	}
	return cmd.Level()
}
