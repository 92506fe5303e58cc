// Package history shows what people have changed, and works out how to undo it.
//
// Package state decides what the history contains, and for how long. This package writes nothing. It only builds the
// changes that undo others, and package change validates and commits them like any others.
package history
