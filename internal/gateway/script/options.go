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

// FillOptions returns options with the defaults of the JSON Schema that the module exports as `options`, and validates
// them against that schema. Without such an export, it returns them unchanged. The error is a [SchemaError] if the
// schema is invalid. Otherwise it joins field errors, which call the options "data".
func FillOptions(prog *js.Program, options json.RawMessage) (json.RawMessage, error) {
	schema := prog.DataExportJSON("options")
	if schema == nil {
		return options, nil
	}

	// Borrow the validation of documents: a collection compiles the schema and explains violations.
	collection := &resource.Collection{Name: "options", Namespace: resource.DefaultNamespace, Schema: schema}
	if err := collection.Validate(); err != nil {
		return nil, SchemaError{err}
	}
	if collection.Schema == nil { // Validate has dropped the schema null
		return nil, SchemaError{errors.New("schema must be an object")}
	}

	filled, err := withDefaults(schema, options)
	if err != nil {
		return nil, err
	}
	return filled, collection.CheckDocument(&resource.Document{Data: filled})
}

// withDefaults is [addDefaults] for JSON text.
func withDefaults(schema, options []byte) ([]byte, error) {
	var schemaValue, data any
	schemaErr := unmarshalKeepingNumbers(schema, &schemaValue)
	optionsErr := unmarshalKeepingNumbers(options, &data)
	if err := errors.Join(schemaErr, optionsErr); err != nil {
		return nil, err
	}

	addDefaults(schemaValue, data)
	return json.Marshal(data)
}

// unmarshalKeepingNumbers parses JSON and keeps its numbers as they are written.
func unmarshalKeepingNumbers(data []byte, to *any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.UseNumber()
	return dec.Decode(to)
}

// addDefaults sets the missing properties of an object to their defaults, recursively.
func addDefaults(schema, data any) {
	schemaObject, _ := schema.(map[string]any)
	properties, _ := schemaObject["properties"].(map[string]any)
	object, _ := data.(map[string]any)
	if object == nil {
		return
	}

	for name, property := range properties {
		property, _ := property.(map[string]any)
		if _, present := object[name]; !present {
			value, ok := property["default"]
			if !ok {
				continue
			}
			object[name] = value
		}
		addDefaults(property, object[name])
	}
}
