package raftstorage

import (
	"cmp"
	"errors"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// wireError is the JSON form of an RPC error.
type wireError struct {
	Code     resource.Code      `json:"code"`
	Message  string             `json:"message"`
	Fields   []wireFieldError   `json:"fields,omitempty"`
	Problems []resource.Problem `json:"problems,omitempty"`
	Op       *wireOp            `json:"op,omitempty"` // the first failed operation
	Cause    string             `json:"cause,omitempty"`
}

// wireFieldError is the RPC form of a [resource.FieldError]. It adds Sentence and Of, which are omitted from the JSON
// that API clients see.
type wireFieldError struct {
	resource.FieldError
	Sentence string       `json:"sentence,omitempty"`
	Of       resource.Key `json:"of,omitzero"`
}

// wireOp is the RPC form of a [state.OpError].
type wireOp struct {
	Op    int          `json:"op"`
	Key   resource.Key `json:"key"`
	Error *wireError   `json:"error"`
}

// wireCauses maps wire names to the sentinel errors that errors.Is can still match after an RPC.
var wireCauses = map[string]error{
	"not_leader": errNotLeader,
	"outdated":   state.ErrDependencyChanged,
	"chunks":     state.ErrChunksMissing,
	"forgotten":  state.ErrForgotten,
	"closed":     ErrClosed,
}

// toWire converts an error to the form in which it is sent to the caller of an RPC.
func toWire(err error) wireError {
	w := wireError{Code: resource.CodeOf(err), Message: err.Error(), Problems: resource.ProblemsOf(err)}
	for _, f := range resource.FieldErrors(err) {
		w.Fields = append(w.Fields, wireFieldError{FieldError: *f, Sentence: f.Sentence, Of: f.Of})
	}

	for name, cause := range wireCauses {
		if errors.Is(err, cause) {
			w.Cause = name
		}
	}

	if op := new(state.OpError); errors.As(err, &op) {
		inner := toWire(op.Err)
		w.Op = &wireOp{Op: op.Op, Key: op.Key, Error: &inner}
	}
	return w
}

// toError rebuilds the original error.
func (w wireError) toError() error {
	e := &resource.Error{Code: cmp.Or(w.Code, resource.Internal), Message: w.Message, Problems: w.Problems}
	for _, f := range w.Fields {
		field := f.FieldError
		field.Sentence = f.Sentence
		field.Of = f.Of
		e.Fields = append(e.Fields, &field)
	}

	e.Err = wireCauses[w.Cause]
	if w.Op != nil && w.Op.Error != nil {
		e.Err = errors.Join(e.Err, &state.OpError{Op: w.Op.Op, Key: w.Op.Key, Err: w.Op.Error.toError()})
	}
	return e
}
