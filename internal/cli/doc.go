// Package cli is the command line of DGate: dgate-cli, and the same commands inside Caddy. It talks to a server
// through package adminclient only. It neither opens a store nor knows Caddy, so the program stays small.
//
// program.go builds the tree of commands. Packages cluster, importexport, reports and rollouts contribute theirs.
// They share package session for flags and output, display for formatting, and plan for planning a change.
//
// The commands for resources are here, and come from the registry of package resource. noun.go has the verbs of
// each kind, with help.go, complete.go and suggest.go for help, completion and mistyped commands. args.go, input.go
// and convert.go turn arguments into a resource, and quirks.go keeps the behavior of the original CLI. create.go,
// set.go and dryrun.go change resources. apikey.go, keyuse.go, documents.go, instances.go and usage.go add what
// only some kinds have.
//
// history.go lists transactions, and undo.go has revert and rollback. console.go, policy.go, project.go,
// schedule.go, schema.go and types.go each have the command of that name.
//
// Tests that run whole commands are in this folder, also for the packages below it, so that they share one binary.
package cli
