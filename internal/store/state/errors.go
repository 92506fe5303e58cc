package state

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// ErrClosed is returned by operations on a closed [DB].
var ErrClosed = errors.New("the state is closed")

// ErrDependencyChanged means that a resource's dependency changed after the resource was validated against it (see
// apply_fingerprints.go). The command's error wraps ErrDependencyChanged, and the caller can validate again and retry.
var ErrDependencyChanged = errors.New("a dependency of the resource changed after validation")

// HaltError is the reason that this node stopped applying entries. Its state remains readable.
type HaltError struct {
	// Index is the entry that was not applied.
	Index uint64
	// Reason explains why the entry could not be applied. It is shown in logs and on status pages.
	Reason string
}

func (e *HaltError) Error() string {
	return fmt.Sprintf("this node stopped applying changes at index %d: %s", e.Index, e.Reason)
}

// StorageError is a failure to write state.db. None of the batch was applied, and it can be retried.
type StorageError struct{ Err error }

func (e *StorageError) Error() string { return "write state.db: " + e.Err.Error() }

// Unwrap returns the cause.
func (e *StorageError) Unwrap() error { return e.Err }

// IsDiskFull reports whether err means that the disk is full. Existing data is intact, and the condition may be
// temporary.
func IsDiskFull(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT)
}

// OpError is the failure of one operation of a command. An outcome's error wraps an OpError for each reported failure,
// and [errors.As] finds the first.
type OpError struct {
	// Op is the position of the operation in the command.
	Op int
	// Key is the operation's resource.
	Key resource.Key
	// Err is a *resource.Error or a *resource.FieldError.
	Err error
}

func (e *OpError) Error() string { return e.Err.Error() }

// Unwrap returns the underlying error.
func (e *OpError) Unwrap() error { return e.Err }

// damagedError wraps the error from decoding the stored resource at key.
func damagedError(key resource.Key, err error) error {
	return fmt.Errorf("stored %s: %w", key, err)
}

// maxReported limits how many failures one error reports.
const maxReported = 100

// joinFailures joins a plan's failures into one error, or returns nil. The error has the code of the first failure, and
// the messages and fields of up to maxReported failures. opCount is the number of operations in the command, and
// firstOp the number of cluster-wide changes before them, which [OpError.Op] does not count.
func (p *plan) joinFailures(firstOp, opCount int) error {
	if len(p.failures) == 0 {
		return nil
	}

	joined := &resource.Error{Code: resource.CodeOf(p.failures[0].err)}
	var causes []error
	for i, failed := range p.failures {
		if i == maxReported {
			omitted := resource.Problem{Text: fmt.Sprintf("and %d more", len(p.failures)-i)}
			joined.Problems = append(joined.Problems, omitted)
			break
		}

		problem := resource.NewProblem(resource.Key{}, failed.err)
		fields := resource.FieldErrors(failed.err)
		if opCount > 1 { // say which resource is meant
			problem.Resource = failed.key
			for j, f := range fields {
				fields[j] = f.WithResource(failed.key)
			}
		}

		if !slices.Contains(joined.Problems, problem) {
			joined.Problems = append(joined.Problems, problem)
		}
		joined.Fields = append(joined.Fields, fields...)
		causes = append(causes, &OpError{Op: failed.op - firstOp, Key: failed.key, Err: failed.err})
	}

	joined.Message = resource.JoinProblems(joined.Problems)
	joined.Err = errors.Join(causes...)
	return joined
}
