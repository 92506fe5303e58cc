package gateway

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// filledOptions are the options of a module with the defaults of its schema.
type filledOptions struct {
	unit    *unit
	options json.RawMessage
	err     error
}

// schemaError is why what a module exports as `options` is no JSON Schema.
type schemaError struct{ error }

// fillOptions adds the defaults of the JSON Schema that a module exports as `options`, if it does, and
// compares the options with it. The error joins field errors about "data", or is a schemaError.
func fillOptions(prog *js.Program, options json.RawMessage) (json.RawMessage, error) {
	schema := prog.Data()
	if schema == nil {
		return options, nil
	}
	// Collections know how to compile schemas and how to explain mistakes.
	c := &resource.Collection{Name: "options", Namespace: resource.DefaultNamespace, Schema: schema}
	if err := c.Validate(); err != nil {
		return nil, schemaError{err}
	}
	if c.Schema == nil {
		return nil, schemaError{errors.New("schema must be an object")}
	}
	var model, data any
	if err := errors.Join(readNumbers(schema, &model), readNumbers(options, &data)); err != nil {
		return nil, err
	}
	addDefaults(model, data)
	filled, err := json.Marshal(data)
	if err != nil {
		return nil, err
	}
	return filled, c.Check(&resource.Document{Data: filled})
}

// readNumbers parses JSON and keeps its numbers as they are written.
func readNumbers(data []byte, to *any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	return dec.Decode(to)
}

// addDefaults gives the properties of an object that are missing their defaults, those of objects inside too.
func addDefaults(schema, data any) {
	model, _ := schema.(map[string]any)
	properties, _ := model["properties"].(map[string]any)
	object, _ := data.(map[string]any)
	if object == nil {
		return
	}
	for name, property := range properties {
		property, _ := property.(map[string]any)
		if _, there := object[name]; !there {
			value, ok := property["default"]
			if !ok {
				continue
			}
			object[name] = value
		}
		addDefaults(property, object[name])
	}
}

// badOptions turns what is wrong with the options of a step into mistakes of what changes: the resource that
// has the step, or else the culprit, a module. at is the step.
func (c *checker) badOptions(holder, culprit resource.Key, at string, err error) (errs []error) {
	if err == nil {
		return nil
	}
	mistake := func(field, problem string) {
		key := holder
		if !c.changed[key] {
			field, problem, key = "payload", fmt.Sprintf("breaks %s %s: %s %s", holder.Kind, holder.Name, field, problem), culprit
		}
		errs = append(errs, c.locate(key, resource.Invalid(field, "", "%s", problem))...)
	}
	fields := resource.FieldErrors(err)
	_, noSchema := errors.AsType[schemaError](err)
	switch {
	case noSchema:
		mistake(at+".module", "exports options, which must be a JSON Schema: "+err.Error())
	case len(fields) == 0:
		mistake(at+".options", "cannot be checked: "+err.Error())
	}
	if !noSchema {
		for _, fe := range fields {
			mistake(at+".options"+strings.TrimPrefix(fe.Field, "data"), fe.Problem)
		}
	}
	return errs
}
