package js

import (
	"errors"
	"fmt"
	"strings"

	"github.com/dop251/goja"
)

// Kind classifies a script failure.
type Kind uint8

// Failure kinds. Syntax, Import, TooLarge and NotFunction are detected before any hook runs. Busy is not the script's
// fault.
const (
	Syntax           Kind = iota + 1 // the source does not parse, or uses unsupported syntax
	Import                           // an import cannot be resolved
	Throw                            // an uncaught exception
	Reject                           // the promise that a hook returned was rejected
	CPU                              // exceeded Limits.CPU
	Timeout                          // took longer than Limits.Timeout
	Heap                             // made the heap grow by more than Limits.Heap
	Stack                            // calls nested deeper than Limits.Stack
	NeverSettles                     // awaits a promise that can no longer settle
	Panic                            // Go code panicked
	Busy                             // no VM or not enough memory was free in time
	Cancelled                        // the caller's context ended
	TooLarge                         // the source is larger or nests deeper than allowed
	NotFunction                      // the export with a hook's name is not a function
	Body                             // tried to buffer a body larger than Limits.Body
	ForbiddenAddress                 // tried to connect to a forbidden address
	Unfinished                       // ended with an operation pending; see Run.RequireFinished
)

var kindNames = [...]string{
	Syntax: "syntax", Import: "import", Throw: "throw", Reject: "reject", CPU: "cpu", Timeout: "timeout",
	Heap: "heap", Stack: "stack", NeverSettles: "never_settles", Panic: "panic", Busy: "busy",
	Cancelled: "cancelled", TooLarge: "too_large", NotFunction: "not_function",
	Body: "body", ForbiddenAddress: "refused", Unfinished: "unfinished",
}

// String returns a snake_case name, suitable for a metric label.
func (k Kind) String() string {
	if int(k) < len(kindNames) && kindNames[k] != "" {
		return kindNames[k]
	}
	return "unknown"
}

// Error describes a script failure. All script-related errors of this package have this type.
type Error struct {
	// Module is the name of the entry module, or of the module at fault where that is known.
	Module string
	// Hook is the name of the function that was called. It is empty for load errors.
	Hook string
	// Kind classifies the failure.
	Kind Kind
	// File, Line and Column are the 1-based position in the original source, or zero if unknown.
	File         string
	Line, Column int
	// Message is a one-line description.
	Message string
	// Stack is the JavaScript stack trace with original source positions, or the Go stack trace of a panic. It may be
	// empty. The causes of an exception follow, each with its own trace.
	Stack string
	// Value is the thrown value, or nil. It may be used only on its VM, before Run.End.
	Value goja.Value
	// Err is the cause, if it is a Go error.
	Err error

	// causedByStubImport is true if the script used a placeholder for an unresolved import. Engine.Check ignores such
	// an error.
	causedByStubImport bool
	// properties is unexported so that no encoder logs it: the errors of SDKs can have credentials.
	properties []Property
	// awaited continues Message with the dependencies that have caused the failure; see [Waits]. It is apart because
	// errorHandler may send Message to the client.
	awaited string
}

// Error returns position, hook and message: "auth.ts:3:7: requestHandler: TypeError: x is not a function".
func (e *Error) Error() string {
	var b strings.Builder
	switch {
	case e.File != "" && e.Line > 0:
		fmt.Fprintf(&b, "%s:%d:%d: ", e.File, e.Line, e.Column)
	case e.File != "":
		b.WriteString(e.File + ": ")
	case e.Module != "":
		b.WriteString(e.Module + ": ")
	}

	if e.Hook != "" {
		b.WriteString(e.Hook + ": ")
	}
	b.WriteString(e.Message)
	b.WriteString(e.awaited)
	return b.String()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Err }

// Errors returns all script errors in err, in order. A compilation joins all the errors that it finds.
func Errors(err error) []*Error {
	switch e := err.(type) { //nolint:errorlint // it walks the tree itself
	case nil:
		return nil
	case *Error:
		return []*Error{e}
	case interface{ Unwrap() []error }:
		var all []*Error
		for _, err := range e.Unwrap() {
			all = append(all, Errors(err)...)
		}
		return all
	}

	if e, ok := errors.AsType[*Error](err); ok {
		return []*Error{e}
	}
	return nil
}

// KindOf returns the kind of the first script error in err, or 0.
func KindOf(err error) Kind {
	if e, ok := errors.AsType[*Error](err); ok {
		return e.Kind
	}
	return 0
}

// TypeError is an error that Throw turns into a JavaScript TypeError.
type TypeError struct{ Message string }

// Error returns the message.
func (e *TypeError) Error() string { return e.Message }

// LimitError reports that a host module's own limit was exceeded. If the script does not catch it, the run fails with
// its Kind.
type LimitError struct {
	Kind    Kind
	Message string
	cause   error
}

// Error returns the message.
func (e *LimitError) Error() string { return e.Message }

// Unwrap returns the cause, if there is one.
func (e *LimitError) Unwrap() error { return e.cause }
