package state

import "slices"

// Resource kinds that are reserved for the store. They are not registered in package resource, so API clients cannot
// address them. Like user-facing resources, they are versioned, replicated and persisted, and they support
// preconditions ([Op.If]) and dependencies ([Op.Needs]).
const (
	// DataKey is a key that encrypts secrets, itself stored encrypted. Package keyring manages it.
	DataKey = "datakey"
	// Member is a server of the cluster, keyed by server ID. Package raftstorage manages it.
	Member = "member"
	// Session represents one run of a node. Ending a session releases its locks. Package raftstorage manages it.
	Session = "session"
	// Lock is a cluster-wide lock held by a session. Its version is the fencing token. Package raftstorage manages it.
	Lock = "lock"
	// Job records the last run of a task that only one node of the cluster performs. Package raftstorage manages it.
	Job = "job"
	// File is an entry in the certificate storage, keyed by path. Package raftstorage manages it.
	File = "file"
	// Setting is a cluster-wide setting. Package raftstorage manages it.
	Setting = "setting"
	// Candidate is a pending change that is being tested before it takes effect. Package change manages it.
	Candidate = "candidate"
	// Listed records which resources the nodes' resource files declare. Package
	// change manages it.
	Listed = "listed"
	// Part is a piece of a backup that is about to be restored, see [Restore].
	Part = "part"
	// PendingSchema is the schema that a collection is about to get, see [PendingSchemaKey].
	// Package change manages it.
	PendingSchema = "pending-schema"
	// Instances is a list of addresses that services use by name. It has no references in either direction, so it never
	// blocks a change of other resources. Package change manages it.
	Instances = "instances"
	// Revocation records what a user has revoked by hand in one resource. Package revocation manages it.
	Revocation = "revocation"
	// RequestOutcome is what has come of a request with an idempotency key. Package outcomes manages it.
	RequestOutcome = "request-outcome"
)

var (
	internalKinds = []string{
		DataKey, Member, Session, Lock, Job, File, Setting, Candidate, Listed, Part, PendingSchema, Instances,
		Revocation, RequestOutcome,
	}
	// clusterSpecificKinds are omitted from backups and survive a restore, except that a restore deletes all [Part] and
	// [PendingSchema] resources.
	clusterSpecificKinds = []string{
		Member, Session, Lock, Setting, Candidate, Listed, Part, PendingSchema, RequestOutcome,
	}
)

// IsInternalKind reports whether kind is reserved for the store, as opposed to a user-facing kind registered in package
// resource.
func IsInternalKind(kind string) bool { return slices.Contains(internalKinds, kind) }
