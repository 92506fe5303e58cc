package schemas

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// FileName is the name of the result of [File] in a project.
const FileName = "dgate.schema.json"

// File returns the JSON Schema of resource files, with the policies of this program.
func File() ([]byte, error) {
	s := NewSet("#/definitions/")
	s.forFiles = true
	if err := s.DefineStepSchemas(); err != nil {
		return nil, err
	}

	properties := Schema{"project": withDescription(
		Schema{"type": "string"},
		"Name of the project that owns the resources of this file, and of the files that are read with it.", "",
	)}
	properties["edition"] = withDescription(
		Schema{"enum": []any{resource.Edition2027, "2027", resource.Edition2026, "2026"}},
		"With 2027, this file's namespaces get the safe defaults, and its services requestTimeout: 15m and retries: 1. "+
			"With 2026, its modules get the original DGate's API. A written value wins.",
		"",
	)
	for _, kind := range resource.AllKinds {
		properties[kind.Plural] = withDescription(nullable(Array(s.InputResource(kind))), kind.Help, "")
	}

	root := nullable(Object(properties))
	maps.Copy(root, Schema{
		"$schema": "http://json-schema.org/draft-07/schema#", "title": "DGate resources", "definitions": s.Definitions,
		"patternProperties": Schema{"^x-": Schema{"description": "Holds YAML anchors, such as that of shared steps."}},
	})
	data, err := json.MarshalIndent(root, "", "  ")
	return append(data, '\n'), err
}

// metadataProperties returns the properties that the server adds to a resource in responses.
func (s *Set) metadataProperties(kind *resource.Kind) Schema {
	// The values are only examples, whose types the schemas describe.
	properties := Schema{
		"project": s.OutputSchemaOf(""), "version": s.OutputSchemaOf(0),
		"createdAt": s.OutputSchemaOf(time.Time{}), "updatedAt": s.OutputSchemaOf(time.Time{}),
	}
	if kind.Name == "route" {
		properties[resource.PreserveHostMarker] = withDescription(
			s.OutputSchemaOf(true),
			"The route does not inherit preserveHost.",
			"",
		)
	}
	return properties
}

// StoredResource describes a resource in a response, with types that let a generated client send it back.
func (s *Set) StoredResource(kind *resource.Kind) Schema {
	return s.Define(PascalCase(kind.Name), func() Schema {
		properties := s.metadataProperties(kind)
		properties["references"] = withDescription(
			Array(s.OutputSchemaOf("")), "What it refers to, each as kind/name. Only with ?references=true.", "",
		)
		for _, f := range kind.Fields {
			switch {
			case f.Name == "use": // options are stored as written, such as "3" for 3
				properties[f.Name] = withDescription(Array(AnyObject()), f.Help, "")
			case f.Choices != nil, f.Type == "bytes", kind.FieldSchema(f.Name) != nil:
				s.addField(properties, kind, f)
			}
		}
		return withDescription(s.OutputSchemaWith(kind.New(), properties), kind.Help, "")
	})
}

// InputResource describes a resource as users write it. It refers to the schemas of [Set.DefineStepSchemas].
func (s *Set) InputResource(kind *resource.Kind) Schema {
	return s.Define(PascalCase(kind.Name)+"Input", func() Schema { return s.inputSchema(kind) })
}

// inputSchema builds the definition for [Set.InputResource].
func (s *Set) inputSchema(kind *resource.Kind) Schema {
	properties := Schema{}
	for name := range s.metadataProperties(kind) {
		properties[name] = s.hideFromCompletions(Schema{"description": "Set by the server."})
	}

	var required []string
	var alternatives []Schema
	for _, f := range kind.Fields {
		names := s.addField(properties, kind, f)
		mayBeInURL := !s.forFiles && slices.Contains(kind.KeyFields(), f.Name) // as a key field in a request
		// The name of a namespace defaults to the namespace of the files.
		hasDefault := kind.Name == "namespace"
		if !f.Required || mayBeInURL || hasDefault {
			continue
		}

		if len(names) == 1 {
			required = append(required, f.Name)
		} else { // a field with several spellings needs exactly one of them
			alternatives = append(alternatives, Schema{"oneOf": requireEach(names)})
		}
	}

	if s.forFiles {
		properties["literal"] = withDescription(
			s.valueSchema("bool"),
			"Keep {env.NAME} as text, except in secret values.",
			"",
		)
	}
	schema := Object(properties, required...)
	schema["title"] = kind.Name
	if alternatives != nil {
		schema["allOf"] = alternatives
	}
	return schema
}

// addField adds the properties that can set a field, and returns their names.
func (s *Set) addField(properties Schema, kind *resource.Kind, f resource.Field) []string {
	schema := s.fieldSchema(kind, f)
	schema = withDescription(schema, f.Help, f.Default)
	properties[f.Name] = schema
	if !s.forFiles {
		return []string{f.Name}
	}

	// Resource files also accept the aliases, and a file's path in place of its content.
	names := append([]string{f.Name}, f.Aliases...)
	for _, alias := range f.Aliases {
		properties[alias] = s.hideFromCompletions(withDescription(schema, "See "+f.Name+".", ""))
	}

	if f.Type == "bytes" {
		file := Schema{
			"type": "string", "description": "Path of the source file, relative to this file. Its imports are bundled.",
		}
		properties[f.Name+"File"] = file
		properties[f.Name+"_file"] = s.hideFromCompletions(maps.Clone(file))
		names = append([]string{f.Name + "File", f.Name + "_file"}, names...)
	}
	return names
}

// fieldSchema returns the schema of a field's value, without a description.
func (s *Set) fieldSchema(kind *resource.Kind, f resource.Field) Schema {
	schema := kind.FieldSchema(f.Name)
	switch {
	case f.Name == "use":
		schema = nullable(Array(s.useItem()))
	case f.Name == "split" && s.forFiles: // the use of an entry may have lists too
		entry := schema["items"].(Schema)
		entry["properties"].(Schema)["use"] = Array(Schema{"type": []string{"object", "array"}})
		schema = s.withVariables(schema)
	case f.Choices != nil:
		schema = s.orVariable(Schema{"type": "string", "enum": f.Choices})
	case f.Type == "bytes", f.Type == "string" && f.IsLargeOrSecret: // code or a large text takes no variable
		schema = s.valueSchema(f.Type)
	case schema == nil:
		schema = s.withVariables(s.valueSchema(f.Type))
	default:
		schema = s.withVariables(schema)
	}

	// The edition of a file, which selects a set of defaults, gives these two fields a default. A file can decline it
	// only with null.
	if s.forFiles && kind.Name == "namespace" && (f.Name == "errors" || f.Name == "preserveHost") {
		return AnyOf(schema, Schema{"type": "null"})
	}
	return schema
}

// useItem returns the schema of an item of `use`. In a resource file, that may be a list of further items.
func (s *Set) useItem() Schema {
	if !s.forFiles {
		return s.ref("Step")
	}
	return s.Define("StepOrList", func() Schema { return AnyOf(s.ref("Step"), Array(s.useItem())) })
}

// hideFromCompletions keeps a property out of an editor's completions.
func (s *Set) hideFromCompletions(schema Schema) Schema {
	if s.forFiles {
		schema["doNotSuggest"] = true
	}
	return schema
}

// requireEach returns, for each name, a schema that requires that property.
func requireEach(names []string) (each []Schema) {
	for _, name := range names {
		each = append(each, Schema{"required": []string{name}})
	}
	return each
}

// DefineStepSchemas adds the schemas of the registered policies, and of an element of `use`. If listing the policies
// fails, it still defines the latter.
func (s *Set) DefineStepSchemas() error {
	policies, err := policyinfo.List()
	properties := s.stepProperties()
	names := []string{"module"}
	for _, p := range policies {
		names = append(names, p.Name)
		properties[p.Name] = s.Define(PascalCase(p.Name)+"Policy", func() Schema {
			return withDescription(s.policySchema(p), p.Help, "")
		})
	}

	step := Object(properties)
	choices := requireEach(names)
	if s.forFiles {
		for _, choice := range choices { // editors would report that "module" is missing
			choice["errorMessage"] = "A step must name one of: " + strings.Join(names, ", ") + "."
		}
	}
	step["oneOf"] = choices
	s.Definitions["Step"] = step
	return err
}

// stepProperties returns the properties of a step other than the names of policies.
func (s *Set) stepProperties() Schema {
	return Schema{
		"module":  withDescription(s.optionSchema("string"), "Name of a module whose hooks run as this step.", ""),
		"options": withDescription(nullable(AnyObject()), "Options for the module.", ""),
		"when": withDescription(
			s.optionSchema("string"),
			"Run the step only for requests that match this expression, such as method('POST').",
			"",
		),
		"guard": withDescription(
			AnyOf(s.optionSchema("bool"), Schema{"const": "never"}),
			"Declares that this module, caddy step or plugin admits only the clients that may use the route. "+
				"never declares that a module or caddy step is no guard.",
			"",
		),
		"public": withDescription(
			s.optionSchema("bool"), "Lets this step serve clients whom the later guards have not accepted.", "",
		),
		"servesRefused": withDescription(
			s.optionSchema("bool"),
			"Lets this module's errorHandler and responseModifier fetch, and respond with any status, after a refusal.",
			"",
		),
		"origin": withDescription(
			s.optionSchema("bool"),
			"Runs this Worker in front of the route's service, which its fetch then reaches. Only for the last step.",
			"",
		),
	}
}

// policySchema returns the schema of a policy's options.
func (s *Set) policySchema(p policyinfo.Policy) Schema {
	if p.TakesString {
		return s.optionSchema("string")
	}

	properties := Schema{}
	var required []string
	for _, option := range p.Options {
		properties[option.Name] = withDescription(s.policyOptionSchema(p.Name, option), option.Help, option.Default)
		if option.Required {
			required = append(required, option.Name)
		}
	}

	if required == nil {
		return nullable(Object(properties)) // as in "- key-auth:"
	}
	return Object(properties, required...)
}

// policyOptionSchema returns the schema of one option of a policy. The registry does not describe nested options, so
// those are spelled out here.
func (s *Set) policyOptionSchema(policy string, option policyinfo.Option) Schema {
	schema := s.optionSchema(option.Type)
	switch policy + "." + option.Name {
	case "llm.models":
		priceSchema := s.orVariable(Schema{"type": "number"})
		price := Schema{
			"input":           priceSchema,
			"output":          priceSchema,
			"cached":          priceSchema,
			"cache_write":     priceSchema,
			"cache_write_1h":  priceSchema,
			"cache_write_12h": priceSchema,
		}
		price["tiers"] = Schema{"type": "object", "additionalProperties": priceSchema}

		entry := Schema{
			"service":        s.optionSchema("string"),
			"model":          s.optionSchema("string"),
			"stream_options": s.valueSchema("bool"),
			"price":          Object(price, "input", "output"),
		}
		schema["additionalProperties"] = Array(Object(entry))
	case "auth.any":
		schema = Array(Object(Schema{
			"jwt": s.ref("JwtPolicy"), "key-auth": s.ref("KeyAuthPolicy"),
			"authenticate": s.ref("AuthenticatePolicy"),
		}))
	}
	return schema
}

// optionSchema returns the schema for the type of a [policyinfo.Option], which is written in words, such as "list of
// string".
func (s *Set) optionSchema(typ string) Schema {
	if first, second, ok := strings.Cut(typ, ", or "); ok {
		return AnyOf(s.optionSchema(first), s.optionSchema(second))
	}
	if item, ok := strings.CutPrefix(typ, "list of "); ok {
		return s.orVariable(Array(s.optionSchema(item)))
	}
	if member, ok := strings.CutPrefix(typ, "object of "); ok {
		return Schema{"type": "object", "additionalProperties": s.optionSchema(member)}
	}
	return s.orVariable(s.valueSchema(typ))
}

// withVariables applies [Set.orVariable] to a schema and to all values within it.
func (s *Set) withVariables(schema Schema) Schema {
	schema = maps.Clone(schema)
	for _, keyword := range []string{"items", "additionalProperties"} {
		if inner, ok := schema[keyword].(Schema); ok {
			schema[keyword] = s.withVariables(inner)
		}
	}

	if properties, ok := schema["properties"].(Schema); ok {
		properties = maps.Clone(properties)
		for name, property := range properties {
			if inner, ok := property.(Schema); ok {
				properties[name] = s.withVariables(inner)
			}
		}
		schema["properties"] = properties
	}
	return s.orVariable(schema)
}

// orVariable also allows {env.NAME} in a resource file. Without quotes, YAML reads that as a mapping.
func (s *Set) orVariable(schema Schema) Schema {
	if !s.forFiles || len(schema) == 0 {
		return schema
	}

	variable := s.Define("Variable", func() Schema {
		return Schema{
			"type":          []string{"string", "object"},
			"pattern":       `\{env\.`,
			"propertyNames": Schema{"pattern": `^env\.`},
			"minProperties": 1,
		}
	})

	// The keywords "if" and "else" stand in for anyOf, with which an editor's errors would ask for a variable. Editors
	// do not complete values from "else", so "examples" repeats them.
	either := Schema{"if": variable, "else": schema}
	if help, ok := schema["description"]; ok {
		either["description"] = help
	}
	if schema["type"] == "boolean" {
		either["examples"] = []bool{true, false}
	} else if choices, ok := schema["enum"]; ok {
		either["examples"] = choices
	}
	return either
}

// valueSchema returns the schema for the type of a [resource.Field], or for that of a scalar option.
func (s *Set) valueSchema(typ string) Schema {
	switch typ {
	case "string":
		if s.forFiles {
			return Schema{"type": []string{"string", "number"}} // numbers need no quotes
		}
		return Schema{"type": "string"}
	case "strings", "ints":
		return nullable(Array(s.valueSchema(strings.TrimSuffix(typ, "s"))))
	case "int", "integer":
		return Schema{"type": "integer"}
	case "integer or unlimited":
		return AnyOf(s.valueSchema("integer"), Schema{"enum": []string{"unlimited"}})
	case "bool":
		return Schema{"type": "boolean"}
	case "object":
		return AnyObject()
	case "duration":
		return Schema{"type": []string{"string", "integer"}, "description": "A duration, such as 5s."}
	case "size":
		return Schema{"type": []string{"string", "integer"}}
	case "time":
		return Schema{"type": "string", "description": "A date, or an RFC 3339 time."}
	case "bytes":
		return s.OutputSchemaOf([]byte{})
	}
	return Schema{}
}
