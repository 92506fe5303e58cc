// Package plan works out what a change would do on the server, shows it and applies it.
//
// files.go reads resource files and makes the [Plan] of plan.go. On the way, review.go reads files for a token that
// can only review them, environment.go checks that they suit their destination, and required.go adds the namespaces
// that they need. prune.go and scopes.go implement --prune, and adopt.go implements --adopt. stored.go lists what
// the server has.
//
// parts.go sends a plan to the server, in several transactions if necessary, and show.go prints it.
package plan
