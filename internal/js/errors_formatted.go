package js

import "fmt"

// FormattedError is an error of a host function that keeps its fixed text apart from its arguments. Only the latter can
// contain data of a request, so the record of a failed request can show the former.
type FormattedError struct {
	Format string
	// Args may hold values of a VM, which must not be used once the error is thrown.
	Args []any

	message string
}

// Errorf formats an error like [fmt.Sprintf].
func Errorf(format string, args ...any) *FormattedError {
	return &FormattedError{Format: format, Args: args, message: fmt.Sprintf(format, args...)}
}

// Error returns the message.
func (e *FormattedError) Error() string { return e.message }
