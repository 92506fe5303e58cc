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
//   - writer, attempt, check: the path from [Writer.Apply] to the commit, and its retries; start here
//   - documents, schemachange: checking documents against their schema, and a new schema against stored documents
//   - secrets, secretuse: encrypting secrets, keeping redacted values, and refusing to delete a secret that is in use
//   - owner: refusing to change another project's resource without --adopt
//   - plan, preview, compare: dry runs, and what they hide from a token that may only read
//   - authorization, strict, unattended: who may make a change, and which warnings reject it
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
//   - load, loader, listing: which edits a start or reload applies, so that it undoes no command and no newer files
//   - loadproject, project: deleting what the files of a project no longer list
//   - loadbatches, modulecache: files that are too large for one transaction, and fast reloads
//   - loadpackaged, required: when a namespace gets the safe defaults
//   - ownfiles: a command that applies the same edit as the node's files
//   - withheld: keeping files from applying the change of a running or aborted canary
//   - drift, driftfields, driftcopied, adoption: warnings about files that undo or take over manual changes
//
// Reverts, rollbacks and the warnings of a restore are in package history. Package divide splits a large change into
// batches, package batch decodes the body of an apply request, and package overlay shows a candidate's changes to
// requests. The verdict on a candidate is reached in internal/rollout.
package change
