package resource

import (
	"cmp"
	"errors"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/lib/text"
)

// Code classifies an error for clients; the admin API turns it into an HTTP status.
type Code string

// The error codes of the admin API.
const (
	BadRequest         Code = "bad_request"
	ValidationFailed   Code = "validation_failed"
	NotFound           Code = "not_found"
	MethodNotAllowed   Code = "method_not_allowed"
	Conflict           Code = "conflict"
	InUse              Code = "in_use"
	PreconditionFailed Code = "precondition_failed"
	TooLarge           Code = "too_large"
	Unauthorized       Code = "unauthorized"
	NoLeader           Code = "no_leader"
	Overloaded         Code = "overloaded"
	OutcomeUnknown     Code = "outcome_unknown"
	IndexTimeout       Code = "index_timeout"
	// Internal marks a failure of DGate itself. It is logged, and its message is hidden from clients.
	Internal Code = "internal"
)

// Cause distinguishes errors with the same [Code], where a client must treat them differently.
type Cause string

// CandidateActive is the cause of a [Conflict] with another rehearsal or canary in the same namespaces.
const CandidateActive Cause = "candidate_active"

// Error is an error with a code. Message is written for the person who sent the request.
type Error struct {
	Code    Code
	Message string
	Fields  []*FieldError
	// Problems are the parts of Message, if the error rejects a change.
	Problems []Problem
	// Cause is empty for most errors. It is sent to clients, but not to other nodes.
	Cause Cause
	// Err is the underlying error, if there is one worth keeping. It is not shown to clients.
	Err error
}

// Errorf makes an error with a code and a message.
func Errorf(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

func (e *Error) Error() string { return e.Message }

// Unwrap returns the underlying error.
func (e *Error) Unwrap() error { return e.Err }

// ErrorCode implements [Coder].
func (e *Error) ErrorCode() Code { return e.Code }

// ListProblems implements [ProblemLister].
func (e *Error) ListProblems() []Problem { return e.Problems }

// Coder is an error with a code: [Error], [FieldError], and some errors of the admin API and its client. [CodeOf]
// treats all others as [Internal].
type Coder interface {
	ErrorCode() Code
}

// CodeOf returns the code of an error, or [Internal] if it has none.
func CodeOf(err error) Code {
	var coded Coder
	if errors.As(err, &coded) {
		return coded.ErrorCode()
	}
	return Internal
}

// IsTemporary reports whether an error is temporary, so that the same request may succeed later.
func IsTemporary(err error) bool {
	switch CodeOf(err) {
	case NoLeader, Overloaded, OutcomeUnknown, IndexTimeout:
		return true
	}
	return false
}

// FieldError is a validation error in one field.
type FieldError struct {
	// Field is the path of the field in the JSON, such as "urls[0]".
	Field string `json:"field"`
	// Problem completes the sentence that begins with the field: "is required".
	Problem string `json:"problem"`
	// Value is the invalid value, shortened. It is empty for fields that are large or secret.
	Value string `json:"value,omitempty"`
	// Sentence replaces "<field> <problem>" where clients expect a certain text.
	Sentence string `json:"-"`
	// Of is the resource that has the field. It is set in errors about several resources.
	Of Key `json:"-"`
	// Missing is set if the field refers to a resource that does not exist. It is known only within a process.
	Missing Key `json:"-"`
	// WrongType is set if the value cannot be decoded as the type of the field. It is known only within a process.
	WrongType bool `json:"-"`
}

// WithResource returns a copy of the error that is attributed to one of several resources.
func (e *FieldError) WithResource(key Key) *FieldError {
	located := *e
	located.Of = key
	return &located
}

func (e *FieldError) Error() string {
	return cmp.Or(e.Sentence, e.Field+" "+e.Problem)
}

// ErrorCode makes every field error a validation error.
func (e *FieldError) ErrorCode() Code { return ValidationFailed }

// maxShownValue is how much of a wrong value an error repeats, in bytes.
const maxShownValue = 200

// Invalid returns a field error. It shortens the value; pass "" to omit it. A value that looks like PEM is always
// omitted, in any field, because it may be a private key.
func Invalid(field, value, format string, args ...any) *FieldError {
	if hasPEM(value) {
		value = ""
	}
	if hasPEM(field) { // an unknown field can have any name
		field = "a field"
	}
	value = text.Truncate(value, maxShownValue)
	return &FieldError{Field: field, Problem: fmt.Sprintf(format, args...), Value: value}
}

// hasPEM reports whether text contains PEM, or base64-encoded PEM.
func hasPEM(text string) bool {
	if strings.Contains(text, "-----BEGIN") || strings.Contains(text, "PRIVATE KEY") {
		return true
	}

	// These are the base64 encodings of -----BEGIN after 0, 1 and 2 other bytes.
	for _, begin := range []string{"LS0tLS1CRUdJTi", "0tLS0tQkVHSU4", "tLS0tLUJFR0lO"} {
		if strings.Contains(text, begin) {
			return true
		}
	}
	return false
}

// FieldErrors lists the field errors inside err, however they were joined and wrapped.
func FieldErrors(err error) []*FieldError {
	switch e := err.(type) { //nolint:errorlint // this walks the tree by hand, to find all and not the first
	case nil:
		return nil
	case *FieldError:
		return []*FieldError{e}
	case *Error:
		return e.Fields
	case interface{ Unwrap() []error }:
		var all []*FieldError
		for _, sub := range e.Unwrap() {
			all = append(all, FieldErrors(sub)...)
		}
		return all
	}
	return FieldErrors(errors.Unwrap(err))
}

// ValidationError combines joined field errors into one [Error]. It returns err itself if that has no field errors.
func ValidationError(err error) error {
	if err == nil {
		return nil
	}
	fields := FieldErrors(err)
	if len(fields) == 0 {
		return err
	}

	messages := make([]string, len(fields))
	for i, f := range fields {
		messages[i] = f.Error()
	}
	return &Error{Code: ValidationFailed, Message: strings.Join(messages, ProblemSeparator), Fields: fields}
}

var (
	_ Coder = (*Error)(nil)
	_ Coder = (*FieldError)(nil)

	_ ProblemLister = (*Error)(nil)
)
