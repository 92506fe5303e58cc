// Package history shows what people have changed, and works out how to undo it.
//
// Package state decides what the history contains, and for how long. This package writes nothing. It only builds the
// changes that undo others, and package change validates and commits them like any others.
//
// Undoing a transaction, and the choice about its credentials, is in revert.go, and returning one resource to an
// earlier version is in rollback.go. What a restore keeps and warns of is in restore.go and instances.go.
package history
