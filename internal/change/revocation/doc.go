// Package revocation keeps files from bringing back what a user has revoked by hand.
//
// A resource gives one or more grants, such as the value of a key or a line of an htpasswd file. A manual change that
// takes a grant away revokes it, and one that gives it again lifts the revocation. Files do neither: what they have
// removed, they may restore.
//
// Revocations are known from two places:
//
//   - The history has all of them, but only for a limited time. It also has those of releases that wrote no records.
//   - Records of the kind [state.Revocation] do not expire. They are written only for grants that a file is known to
//     have, so the keys that a portal issues and deletes leave none. They hold encrypted digests, against which no
//     guess can be tested. A domain's record has the revocation lists that it last got by hand.
//
// The package writes nothing. Package change commits the operations that it returns.
//
// # Source files
//
//   - keeper.go: [Keeper], and what it does with the resources of files; start here
//   - grant.go: which grants a change revokes and lifts
//   - ledger.go: what has happened to each grant; ledger_history.go: reading that from the history
//   - without.go: taking the revoked grants out of one resource; htpasswd.go: the same for lines
//   - renames.go: the revocations of a resource that files rename
//   - lists.go: the revocation lists of domains
//   - manual.go: recording a manual change
//   - records.go: the stored form
//   - restore.go: what a restore must leave out of a backup
package revocation
