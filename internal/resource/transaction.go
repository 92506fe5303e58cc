package resource

import "time"

// Transaction is one of the history, as the admin API shows it.
type Transaction struct {
	Index  uint64    `json:"index"`
	Time   time.Time `json:"time"`
	Author string    `json:"author"`
	Source string    `json:"source"`
	// Person is the email address or user name of an author who logged in with single sign-on.
	Person string `json:"person,omitempty"`
	// Reverts is the transaction that it undid.
	Reverts uint64 `json:"reverts,omitempty"`
	// Canary is what it did to a canary, if anything.
	Canary *CanaryEvent `json:"canary,omitempty"`
	// Changes are empty if it restored a backup. A list has only the first ones, and More is how many others there are.
	Changes []Revision `json:"changes"`
	More    int        `json:"more,omitempty"`
}

// Revision is what a transaction did to a resource.
type Revision struct {
	Kind string            `json:"kind"`
	Key  map[string]string `json:"key"`
	// Action is one of created, changed and deleted.
	Action string `json:"action"`
	// Project owned the resource after the transaction, or before a deletion; only of one transaction.
	Project string `json:"project,omitempty"`
	// Fields are those with other values than before; only of one transaction.
	Fields []Difference `json:"fields,omitempty"`
	// Unknown tells that the values are not kept any more.
	Unknown bool `json:"unknown,omitempty"`
}

// CanaryEvent is the start, a new share or the end of a canary.
type CanaryEvent struct {
	ID string `json:"id"`
	// Namespace is empty for a canary of all namespaces.
	Namespace string `json:"namespace,omitempty"`
	// Action is one of started, adjusted, promoted and aborted.
	Action string `json:"action"`
	// Detail is the share, or the reason for the end.
	Detail string `json:"detail"`
}

// CanaryKind is the kind of the only revision of a transaction that has a [CanaryEvent] and changes no resource.
// Without it, clients that do not know such events would take the transaction for a restore.
const CanaryKind = "canary"

// String describes the event.
func (e *CanaryEvent) String() string {
	if e.Namespace == "" {
		return "canary " + e.Action + ": " + e.Detail
	}
	return "canary " + e.Action + " in " + e.Namespace + ": " + e.Detail
}
