// Package plan works out what a change would do on the server, shows it and applies it.
//
// files.go reads resource files and makes the [Plan] of plan.go. On the way, review.go reads files without their
// secrets for a read-only token, environment.go checks that they suit the namespace in -n, and required.go adds the
// namespaces that they need. prune*.go and scopes.go implement --prune, and adopt.go implements --adopt. stored.go
// lists what the server has.
//
// batches.go sends a plan to the server and applies it, in several transactions if it is too large for one, and show.go
// prints it. The commands apply, diff and deploy are in package rollouts, and the confirmation prompt is in package
// session.
package plan
