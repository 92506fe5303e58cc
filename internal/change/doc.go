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
//   - writer, attempt, check: the path of a change, from [Writer.Apply] to its commit; start here
//   - documents, schemachange, secrets, secretuse, owner: the checks for particular kinds and fields
//   - plan, preview, compare: dry runs
//   - authorization, strict, unattended: options that a context carries
//   - candidate*: starting, advancing and ending rehearsals and canaries
//   - load*, listing, ownfiles, withheld, modulecache: applying a node's own resource files
//   - project, required: pruning a project, and the namespaces that its files require
//   - drift*, adoption: warnings about files that undo or take over manual changes
//   - instances: updating the lists of instances
package change
