package state

import "slices"

// The store's internal kinds. They are not in the registry, so clients cannot address them. Each comment below names
// the package that owns the kind's data. Like other resources, they are versioned, replicated and persisted. They also
// support conditions and dependencies; see [Op].
const (
	// DataKey is a wrapped key that encrypts secrets; package keyring.
	DataKey = "datakey"
	// Member is a server of the cluster, keyed by server ID; package raftstorage.
	Member = "member"
	// Session lasts for one run of a node. Ending a session releases its locks; package raftstorage.
	Session = "session"
	// Lock is held by a session. Its version is the fencing token; package raftstorage.
	Lock = "lock"
	// Job records the last run of a task that only one node of the cluster performs; package raftstorage.
	Job = "job"
	// File is an entry in the certificate storage, keyed by path; package raftstorage.
	File = "file"
	// Setting is a cluster-wide setting; package raftstorage.
	Setting = "setting"
	// Candidate is a pending change that is being tested before it takes effect; package change.
	Candidate = "candidate"
	// Listed records which resources the nodes' resource files declare; package change. It needs [LevelRollouts].
	Listed = "listed"
	// Part is a piece of a backup that is about to be restored, see [Restore].
	Part = "part"
)

var (
	internalKinds = []string{DataKey, Member, Session, Lock, Job, File, Setting, Candidate, Listed, Part}
	// clusterKinds are specific to one cluster. They are omitted from backups and survive a restore, except that a
	// restore deletes all [Part] resources.
	clusterKinds = []string{Member, Session, Lock, Setting, Candidate, Listed, Part}
)

// Internal reports whether kind is one of the store's own rather than in the registry.
func Internal(kind string) bool { return slices.Contains(internalKinds, kind) }
