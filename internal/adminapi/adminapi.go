// Package adminapi has the response bodies that the admin API writes and its clients read.
//
// The results of an apply and the members of a cluster are in adminapi.go, the messages about nodes that clients
// recognize in clustertext.go, the parts of a rejection in problem.go, a node's self-check in selfcheck.go, and the
// columns of the usage report in usage.go. The endpoints themselves are in package adminext.
package adminapi

import (
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// The actions of an [Effect].
const (
	Created   = "created"
	Changed   = "changed"
	Unchanged = "unchanged"
	Deleted   = "deleted"
)

// Effect is what an operation has done to its resource, or would do.
type Effect struct {
	Kind   string            `json:"kind"`
	Key    map[string]string `json:"key"`
	Action string            `json:"action"`
	// Version is the current version of the resource, or 0 if it does not exist.
	Version uint64 `json:"version"`
	// Fields are those that would change; in dry runs only.
	Fields []resource.Difference `json:"fields,omitempty"`
	// Uncompared are the secret fields that the dry run of a read token assumes to be unchanged.
	Uncompared []string `json:"uncompared,omitempty"`
	// Uncompiled is set for a module that the dry run of a read token has not compiled.
	Uncompiled bool `json:"uncompiled,omitempty"`
	// Copied is set in a dry run if applying the files records something even if they change nothing: that they agree
	// with a manual change, or that they have a revoked value.
	Copied bool `json:"copied,omitempty"`
	// Notes are advice that stops no change, such as that a revoked key of the files stays revoked.
	Notes []string `json:"notes,omitempty"`
	// Displaces names the stored resources of the same kind and namespace that conflict with this one; in comparisons
	// only.
	Displaces []string `json:"displaces,omitempty"`
}

// ResourceKey returns the resource of the effect, or false if only the server knows its kind.
func (e Effect) ResourceKey() (resource.Key, bool) {
	kind, known := resource.KindByName(e.Kind)
	if !known {
		return resource.Key{}, false
	}

	var values []string
	for _, field := range kind.KeyFields() {
		values = append(values, e.Key[field])
	}
	return kind.KeyOf(values...), true
}

// Listing names the resources in a set of resource files.
type Listing struct {
	Project string `json:"project,omitempty"`
	// Listed has the names by kind and namespace. Global kinds have the namespace "", and documents have names like
	// users/ada.
	Listed map[string]map[string][]string `json:"listed"`
}

// Applied is the result of a batch of operations.
type Applied struct {
	// Index is the index of the change in the history. For a dry run, it is that of the latest change.
	Index   uint64   `json:"index"`
	Results []Effect `json:"results"`
	// Drops describes what a planned revert or rollback drops from dgate/storage.
	Drops []string `json:"drops,omitempty"`
	// ReadOnly is set if the caller could not apply the plan.
	ReadOnly bool `json:"readOnly,omitempty"`
	// HistoryStart is the time of the oldest transaction, if Results are the unlisted resources without a project.
	HistoryStart time.Time `json:"historyStart,omitzero"`
}

// Member is a node of the cluster.
type Member struct {
	// ID is created with the node's data directory, and never reused.
	ID string `json:"id"`
	// Name is the display name of the node.
	Name string `json:"name"`
	// Address is where the other nodes reach it, empty for a node on its own.
	Address string `json:"address"`
	// Role is one of voter, nonvoter and edge.
	Role string `json:"role"`

	// Leader is true for the Raft leader.
	Leader bool `json:"leader"`
	// Self is true for the node that responds.
	Self bool `json:"self"`
	// Reachable is true if the responding node can reach it.
	Reachable bool `json:"reachable"`
	// Exiting is true while the node shuts down. It no longer counts toward the fault tolerance.
	Exiting bool `json:"exiting,omitempty"`
	// ClusterID is set if the node has since joined another cluster.
	ClusterID string `json:"clusterId,omitempty"`

	// Version is the release of DGate that the node runs.
	Version string `json:"version"`
	// Applied is the last entry that the node has applied.
	Applied uint64 `json:"applied"`
	// Lag is how many entries the node is behind the leader.
	Lag uint64 `json:"lag"`
	// Hash is equal on all nodes that have applied the same entries.
	Hash string `json:"hash"`

	// LastContact is how long ago the leader has heard from the node, in nanoseconds.
	LastContact time.Duration `json:"lastContact,omitempty"`
	// Storage is "ok", or what the node cannot read or write.
	Storage string `json:"storage"`
	// Apart says why a running node does not count: it and the responding node reject each other, or no
	// node reaches its address.
	Apart string `json:"apart,omitempty"`
	// FailedChecks names the parts of the node's self-check that fail.
	FailedChecks []string `json:"failedChecks,omitempty"`
	// Problem says what is wrong, such as why the node has no vote yet.
	Problem string `json:"problem,omitempty"`
}
