package resource

import "time"

// Transaction is an entry of the history, as the admin API shows it.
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
	// Changes are empty if it restored a backup. In a list of transactions, each has only its first changes, and More
	// counts the others.
	Changes []Revision `json:"changes"`
	More    int        `json:"more,omitempty"`
}

// Revision is what a transaction did to a resource.
type Revision struct {
	Kind string            `json:"kind"`
	Key  map[string]string `json:"key"`
	// Action is one of created, changed and deleted.
	Action string `json:"action"`
	// Project owned the resource after the transaction, or before a deletion. It is omitted in lists of transactions.
	Project string `json:"project,omitempty"`
	// Fields are those whose values have changed. They are omitted in lists of transactions.
	Fields []Difference `json:"fields,omitempty"`
	// Unknown is set if the history no longer has the values.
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
