// Package change validates, compiles and commits changes to resources, and waits until they are in effect.
//
// Everything that writes resources, the admin API and resource files alike, goes through a [Writer]. So a change is
// rejected for the same reasons wherever it comes from, and an accepted one is in effect on this node when the call
// returns. The comment of [loader] explains which parts of a node's resource files become changes.
//
// The package decodes no input and fills in no defaults. For example, a missing namespace is an error here, so the
// caller must supply it. Its checks are not final either: package state checks a change again when it applies it.
//
// # Source files
//
// Making a change:
//
//   - writer: [Writer.Apply] and its retries; start here
//   - attempt: one try, with its preconditions, compilation, commit and wait; also the number of tries
//   - check: collecting the validation errors of all resources in a change
//   - documents: checking documents against their schema
//   - increments: keeping concurrent increments within a schema; turns: the queue in which they wait
//   - schemachange: checking a new schema against stored documents
//   - secrets: encrypting secrets, and keeping the stored value for a redacted one
//   - secretuse: refusing to delete a secret that is in use, and warning about missing or unusable ones
//   - owner: refusing to change another project's resource without --adopt
//   - protected: keeping files from overwriting what programs have written, and the keys of customers
//   - written: finding such documents and keys; baseline: the digests that a document is stored with for that
//   - plan: dry runs
//   - preview: dry runs for a token that may only read, which reveal nothing about secrets
//   - compare: which changes would have an effect, without checking references or conflicts
//   - authorization: asking whether the caller may make each change
//   - defects: refusing a defect in a new or changed resource, but not in one that is stored already
//   - revoked: keeping changes from undoing a revocation, with package revocation
//   - strict: rejecting a change for its warnings
//   - unattended: telling new warnings from existing ones, for a deployment whose plan nobody reads
//   - instances: adding and removing the addresses in a list of instances
//
// Rehearsals and canaries:
//
//   - candidate: reading the stored ones
//   - candidatestart: starting one, and refusing a second in the same namespace
//   - candidaterestart: turning a rehearsal into a canary, changing a canary's settings, and showing what one changes
//   - candidateend: promoting, aborting, and moving a canary to its next stage
//
// The resource files that a node loads itself:
//
//   - load: [Writer.LoadFiles] and its modes
//   - loaderrors: which resources the errors of a load name
//   - loader: which edits a start or reload applies, so that it undoes no command and no newer files
//   - listing: the stored record of the contents that a resource has had in files
//   - olddata: recognizing a namespace in the listings of old releases
//   - loadproject: whether a node's version of a project is new enough to delete what it no longer lists
//   - project: which unlisted members of a project are deleted, and which stay because they are needed
//   - loadbatches: files that are too large for one transaction
//   - modulecache: not encoding unchanged modules again on a reload
//   - loadpackaged: skipping the Linux package's safe defaults on a gateway that was set up without them
//   - required: giving the safe defaults to namespaces that files use without listing them
//   - ownfiles: a command that applies the same edit as the node's files
//   - withheld: keeping files from applying the change of a running or aborted canary
//   - drift: warning that files undo a manual change, or will do so; driftfields: comparing the fields for that
//   - driftcopied: counting a manual change as deployed once the files have it too
//   - adoption: refusing files that take over a consumer with unlisted keys, and change its plan or tags
//
// Reverts, rollbacks and the warnings of a restore are in package history. Package divide splits a large change into
// batches, package batch decodes the body of an apply request, and package overlay shows a candidate's changes to
// requests. The verdict on a candidate is reached in internal/rollout.
package change
