// Package batch decodes several changes from one JSON body, and attributes errors to the operations that cause them.
//
//	{"operations": [
//		{"kind": "service", "put": {"name": "users", "urls": ["http://a"]}, "ifVersion": 0},
//		{"kind": "document", "put": {"collection": "visits", "id": "ada", "data": {}}, "increment": {"n": 1}},
//		{"kind": "route", "delete": {"namespace": "default", "name": "old"}}
//	]}
//
// It changes nothing, and does not read the store. Package change does that.
package batch

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode/utf8"

	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/change"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/store/state"
)

// MaxBody is the size limit of the body, in bytes. It leaves room for the largest command, whose size is the real
// limit.
const MaxBody = state.MaxCommandSize + 8<<20

// TooLargeHint ends the error message for a batch that is too large.
const TooLargeHint = "; apply the resources in several batches"

// operation is one element of the list "operations" in the body.
type operation struct {
	Kind      string             `json:"kind"`
	Put       json.RawMessage    `json:"put"`
	Increment resource.Increment `json:"increment"`
	Delete    map[string]string  `json:"delete"`
	IfVersion *uint64            `json:"ifVersion"`
	Project   string             `json:"project"`
	Adopt     bool               `json:"adopt"`
}

// operationList holds the operations of a body before they are decoded.
type operationList []json.RawMessage

// UnmarshalJSON implements [json.Unmarshaler]. It stops as soon as there are too many operations, because a body has
// room for millions of empty ones.
func (l *operationList) UnmarshalJSON(data []byte) error {
	list := gjson.ParseBytes(data) // data is valid JSON, and gjson splits it faster than a Decoder
	if !list.IsArray() {
		return resource.ValidationError(resource.Invalid("operations", "", "must be a list"))
	}

	*l = nil
	for _, item := range list.ForEach {
		if len(*l) == state.MaxOps {
			return resource.Errorf(
				resource.TooLarge, "at most %d operations can be applied at once%s", state.MaxOps, TooLargeHint,
			)
		}
		*l = append(*l, json.RawMessage(item.Raw))
	}
	return nil
}

// Decode reads the body of an apply request. It reports the errors of all operations at once. A resource without a
// namespace gets the given one. Two operations must not have the same target.
func Decode(data []byte, namespace string) ([]change.Change, error) {
	var body struct {
		Operations operationList `json:"operations"`
	}
	if err := decodeStrict(data, &body); err != nil {
		return nil, err
	}
	if len(body.Operations) == 0 {
		return nil, resource.ValidationError(resource.Invalid("operations", "", "are required"))
	}

	var errs []error
	var changes []change.Change
	firstIndex := map[resource.Key]int{}
	for i, raw := range body.Operations {
		path := fmt.Sprintf("operations[%d]", i)
		c, err := decodeOperation(raw, namespace)
		if err != nil {
			errs = append(errs, prefixFields(path, err))
			continue
		}

		target := c.TargetKey()
		if j, duplicate := firstIndex[target]; duplicate {
			err := resource.Invalid("", "", "targets %s, as does operations[%d]", target, j)
			errs = append(errs, prefixFields(path, err))
			continue
		}
		firstIndex[target] = i
		changes = append(changes, c)
	}
	return changes, resource.ValidationError(errors.Join(errs...))
}

// decodeStrict decodes one JSON object into a struct, and rejects unknown members and trailing data.
func decodeStrict(data []byte, into any) error {
	if !utf8.Valid(data) {
		return resource.Errorf(resource.BadRequest, "error unmarshalling body: it is not valid UTF-8")
	}

	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	if err := dec.Decode(into); err != nil {
		return decodingError(err)
	}

	if _, err := dec.Token(); !errors.Is(err, io.EOF) {
		return resource.Errorf(
			resource.BadRequest,
			"error unmarshalling body: unexpected data after the object, at byte %d",
			dec.InputOffset(),
		)
	}
	return nil
}

// decodingError converts an error of the JSON decoder into one for the client.
func decodingError(err error) error {
	if resourceErr, ok := errors.AsType[*resource.Error](err); ok {
		return resourceErr
	}
	if typeErr, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if typeErr.Field == "" { // the body itself has the wrong type
			return resource.Errorf(resource.BadRequest, "error unmarshalling body: a JSON object is expected")
		}
		return resource.Invalid(typeErr.Field, "", "must not be a %s", typeErr.Value)
	}
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return resource.Errorf(resource.BadRequest, "error unmarshalling body: unexpected end of input")
	}

	detail := strings.TrimPrefix(err.Error(), "json: ")
	return resource.Errorf(resource.BadRequest, "error unmarshalling body: %s", detail)
}

// decodeOperation converts one element of the list "operations" into a change. namespace is the default for its
// resource.
func decodeOperation(raw json.RawMessage, namespace string) (change.Change, error) {
	var op operation
	if err := decodeStrict(raw, &op); err != nil {
		return change.Change{}, err
	}
	kind, err := op.validate()
	if err != nil {
		return change.Change{}, err
	}

	c := change.Change{Increment: op.Increment, Adopt: op.Adopt}
	if op.IfVersion != nil {
		c.If = state.IfVersion(*op.IfVersion)
	}
	if op.Delete != nil {
		c.Key, err = KeyFromFields(kind, op.Delete, namespace)
		return c, prefixFields("delete", err)
	}
	c.Object, err = op.decodePut(kind, namespace)
	c.OmitsSuspension = OmitsSuspension(op.Kind, op.Put)
	c.OmitsEdition = OmitsEdition(c.Object, op.Put)
	return c, err
}

// OmitsSuspension returns [change.Change.OmitsSuspension] for the JSON of a resource. A decoded consumer does not tell
// that from suspended: false.
func OmitsSuspension(kind string, data []byte) bool {
	return kind == "consumer" && !gjson.GetBytes(data, "suspended").IsBool()
}

// OmitsEdition returns [change.Change.OmitsEdition] for a resource and the JSON that it was decoded from.
func OmitsEdition(obj resource.Object, data []byte) bool {
	module, ok := obj.(*resource.Module)
	return ok && module.Edition == resource.DefaultEdition && resource.OmitsEdition(data)
}

// validate checks that the fields of op fit together, and returns the kind that it names.
func (op *operation) validate() (*resource.Kind, error) {
	kind, ok := resource.KindByName(op.Kind)
	switch {
	case !ok || kind.Name != op.Kind: // KindByName also finds other spellings
		hint := resource.SuggestionSuffix(op.Kind, "the kinds are", resource.KindNames())
		return nil, resource.Invalid("kind", op.Kind, "is not a kind of resource%s", hint)
	case (op.Put == nil) == (op.Delete == nil):
		return nil, resource.Invalid("", "", "must have either put or delete")
	case op.Increment != nil && (op.Put == nil || kind.Scope != resource.InCollection):
		// Only documents are in collections.
		return nil, resource.Invalid("increment", "", "is only valid when putting a document")
	case op.Put == nil && (op.Project != "" || op.Adopt):
		return nil, resource.Invalid("", "", "can have project and adopt only with put")
	}
	return kind, nil
}

// decodePut returns the resource in op.Put, with the operation's project. namespace is the default for the resource.
func (op *operation) decodePut(kind *resource.Kind, namespace string) (resource.Object, error) {
	if int64(len(op.Put)) > kind.MaxBody {
		return nil, resource.Invalid("put", "", "must not be larger than %d bytes", kind.MaxBody)
	}
	obj, err := resource.Decode(kind, op.Put, resource.Strict)
	if err != nil {
		return nil, prefixFields("put", err)
	}

	if key := obj.Key(); key.Namespace == "" && kind.Scope != resource.Global {
		key.Namespace = namespace
		obj.SetKey(key)
	}
	if op.Project != "" {
		obj.Metadata().Project, err = resource.ProjectID(op.Project, "")
	}
	return obj, err
}

// KeyFromFields builds the key of a resource from the fields that identify it. A missing namespace defaults to the
// given one.
func KeyFromFields(kind *resource.Kind, fields map[string]string, namespace string) (resource.Key, error) {
	var values []string
	knownFieldCount := 0
	for _, name := range kind.KeyFields() {
		value, given := fields[name]
		if given {
			knownFieldCount++
		}
		if value == "" && name == "namespace" {
			value = namespace
		}
		values = append(values, value)
	}

	if knownFieldCount < len(fields) {
		return resource.Key{}, resource.Invalid("", "", "must only have %s", strings.Join(kind.KeyFields(), ", "))
	}

	key := kind.KeyOf(values...)
	return key, kind.CheckKey(key)
}

// prefixFields puts path in front of the field names in err. An error that names no field becomes one about path
// itself.
func prefixFields(path string, err error) error {
	if err == nil {
		return nil
	}

	fields := resource.FieldErrors(err)
	if len(fields) == 0 {
		text := strings.TrimPrefix(err.Error(), "error unmarshalling body: ")
		return &resource.FieldError{Field: path, Problem: "cannot be read: " + text, Sentence: path + ": " + text}
	}

	errs := make([]error, len(fields))
	for i, f := range fields {
		nested := *f
		nested.Field = path
		if f.Field != "" {
			nested.Field += "." + f.Field
		}
		if f.Sentence != "" {
			nested.Sentence = path + ": " + f.Sentence
		}
		errs[i] = &nested
	}
	return errors.Join(errs...)
}

// AddOperationIndexes rewrites the field names in an error from applying changes, so that each starts with the index of
// its operation. The message stays the same, because it already names the resources.
func AddOperationIndexes(err error, changes []change.Change) error {
	fields := resource.FieldErrors(err)
	if len(fields) == 0 {
		return err
	}

	indexOf := make(map[resource.Key]int, len(changes))
	for i, c := range changes {
		indexOf[c.TargetKey()] = i
	}

	located := make([]*resource.FieldError, len(fields))
	for i, f := range fields {
		nested := *f
		// f.Of is the resource that has the field. With a single change it may be unset, and opIndex is rightly 0.
		if opIndex, ok := indexOf[f.Of]; ok || len(changes) == 1 {
			nested.Field = fmt.Sprintf("operations[%d].put.%s", opIndex, f.Field)
		}
		located[i] = &nested
	}
	return &resource.Error{
		Code:     resource.CodeOf(err),
		Message:  err.Error(),
		Fields:   located,
		Problems: resource.ProblemsOf(err),
		Err:      err,
	}
}
