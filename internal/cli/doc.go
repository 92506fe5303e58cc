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
// The commands for resources are here, and come from the registry of package resource:
//
//   - verbs.go: the verbs that each kind has, with list, get and delete
//   - create.go: create, with --if-absent, --safe-defaults and the question before replacing
//   - set.go: set, which merges fields and fails on a concurrent change
//   - dryrun.go: --dry-run for these verbs
//   - args.go: splitting key=value, key:=json and key@=file
//   - input.go: which keys are allowed, and the name as a positional argument
//   - convert.go: turning a value or a file into the type of its field
//   - originalcli.go: what create prints, and fields that follow from a file's extension, as in the original CLI
//   - help.go: help and examples; complete.go: shell completion; suggest.go: hints for wrong commands and flags
//
// Only some kinds have these:
//
//   - apikey.go: generating keys and tokens; keyuse.go: when keys were last used
//   - documents.go: paging through documents, --all, and their expiry
//   - instances.go: editing lists of instances
//   - usage.go: showing and resetting one consumer's quotas
//
// history.go lists transactions, and undo.go has revert and rollback. console.go, policy.go, project.go, schedule.go,
// schema.go and types.go each have the command of that name.
//
// Tests that run whole commands are in this folder, also for the packages below it, so that they share one binary.
package cli
