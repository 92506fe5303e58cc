package session

import (
	"errors"
)

// ExitFailure is the exit code of an error that has no other.
const ExitFailure = 1

// exitError ends the program with a code of its own. If text is empty, nothing is printed.
type exitError struct {
	code int
	text string
}

func (e exitError) Error() string { return e.text }

// Exit returns an error that ends the program with code. If text is empty, nothing is printed.
func Exit(code int, text string) error { return exitError{code: code, text: text} }

// ExitCode returns the exit code of a command that has failed with err.
func ExitCode(err error) int {
	if exit, ok := errors.AsType[exitError](err); ok {
		return exit.code
	}
	return ExitFailure
}
