package script

import (
	"bytes"
	"encoding/json"
	"errors"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// filledOptions are the options of a module with the defaults of its schema.
type filledOptions struct {
	program *program
	options json.RawMessage
	err     error
}

// SchemaError reports that a module's export `options` is not a JSON Schema.
type SchemaError struct{ error }

// FillOptions adds the defaults of the JSON Schema that a module exports as `options`, if it does, and
// compares the options with it. The error joins field errors about "data", or is a schemaError.
func FillOptions(prog *js.Program, options json.RawMessage) (json.RawMessage, error) {
	schema := prog.Data("options")
	if schema == nil {
		return options, nil
	}
	// A collection compiles the schema and explains violations.
	c := &resource.Collection{Name: "options", Namespace: resource.DefaultNamespace, Schema: schema}
	if err := c.Validate(); err != nil {
		return nil, SchemaError{err}
	}
	if c.Schema == nil {
		return nil, SchemaError{errors.New("schema must be an object")}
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

// addDefaults sets the missing properties of an object to their defaults, recursively.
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
