// Package cli is the command line of DGate: dgate-cli, and the same commands inside Caddy. It talks to a server
// through package adminclient only. It neither opens a store nor knows Caddy, so the program stays small.
//
// program.go builds the tree of commands. The packages below this one contribute theirs:
//
//   - rollouts: diff, apply, deploy and candidate
//   - importexport: import and export
//   - reports: stats, tail, usage, explain and audit
//   - cluster: status, cluster, backup and restore
//
// All share package session for flags, credentials, output, warnings and the confirmation prompt (session/confirm.go),
// package display for formatting, and package plan for planning a change and for --prune.
//
// The commands for resources are here, and come from the registry of package resource. verbs.go has create, set,
// delete, list and get for each kind, with help.go, complete.go and suggest.go for help, shell completion and mistyped
// commands. args.go, input.go and convert.go turn key=value arguments into a resource, and originalcli.go keeps the
// behavior of the original CLI. create.go and set.go change resources, and dryrun.go previews that. Only some kinds
// have the rest: apikey.go generates keys and tokens, keyuse.go shows when keys were last used, documents.go pages
// through documents, instances.go edits lists of instances, and usage.go shows a consumer's quotas.
//
// history.go lists transactions, and undo.go has revert and rollback. console.go, policy.go, project.go,
// schedule.go, schema.go and types.go each have the command of that name.
//
// Tests that run whole commands are in this folder, also for the packages below it, so that they share one binary.
package cli
