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
	s.file = true
	if err := s.DefineSteps(); err != nil {
		return nil, err
	}
	lists := Schema{}
	for _, kind := range resource.All {
		lists[kind.Plural] = described(nullable(Array(s.Resource(kind))), kind.Help, "")
	}
	root := nullable(Object(lists))
	maps.Copy(root, Schema{"$schema": "http://json-schema.org/draft-07/schema#", "title": "DGate resources", "definitions": s.Named})
	data, err := json.MarshalIndent(root, "", "  ")
	return append(data, '\n'), err
}

func (s *Set) metadata() Schema {
	return Schema{"createdAt": s.Output(time.Time{}), "updatedAt": s.Output(time.Time{}), "version": s.Output(0)}
}

// Stored describes a resource in a response.
func (s *Set) Stored(kind *resource.Kind) Schema {
	return s.Define(Name(kind.Name), func() Schema { return described(s.Struct(kind.New(), s.metadata()), kind.Help, "") })
}

// Resource describes a resource as users write it. It refers to the schemas of [Set.DefineSteps].
func (s *Set) Resource(kind *resource.Kind) Schema {
	return s.Define(Name(kind.Name)+"Input", func() Schema {
		properties := Schema{}
		for name := range s.metadata() {
			properties[name] = s.hidden(Schema{"description": "Set by the server; ignored here."})
		}
		var required []string
		var alternatives []Schema
		for _, f := range kind.Fields {
			switch names := s.addField(properties, kind, f); {
			case !f.Required, !s.file && slices.Contains(kind.KeyFields(), f.Name): // the path of a request can have the key
			case len(names) == 1:
				required = append(required, f.Name)
			default:
				alternatives = append(alternatives, Schema{"oneOf": requiring(names)})
			}
		}
		if s.file {
			properties["literal"] = described(s.value("bool"), "Keep {env.NAME} as text, except in secret values.", "")
		}
		schema := Object(properties, required...)
		if schema["title"] = kind.Name; alternatives != nil {
			schema["allOf"] = alternatives
		}
		return schema
	})
}

// addField adds the properties that can set a field, and returns their names.
func (s *Set) addField(properties Schema, kind *resource.Kind, f resource.Field) []string {
	schema := kind.FieldSchema(f.Name)
	switch {
	case f.Name == "use":
		schema = nullable(Array(s.ref("Step")))
	case f.Choices != nil:
		schema = s.orVariable(Schema{"type": "string", "enum": f.Choices})
	case schema == nil:
		schema = s.value(f.Type)
	}
	properties[f.Name] = described(schema, f.Help, f.Default)
	if !s.file {
		return []string{f.Name}
	}
	names := append([]string{f.Name}, f.Aliases...)
	for _, alias := range f.Aliases {
		properties[alias] = s.hidden(described(schema, "See "+f.Name+".", ""))
	}
	if f.Type == "bytes" {
		file := Schema{"type": "string", "description": "Path of the source file, relative to this file. Its imports are bundled."}
		properties[f.Name+"File"], properties[f.Name+"_file"] = file, s.hidden(maps.Clone(file))
		names = append([]string{f.Name + "File", f.Name + "_file"}, names...)
	}
	return names
}

// hidden keeps a property out of an editor's completions.
func (s *Set) hidden(schema Schema) Schema {
	if s.file {
		schema["doNotSuggest"] = true
	}
	return schema
}

// requiring returns, for each name, a schema that requires that property.
func requiring(names []string) (each []Schema) {
	for _, name := range names {
		each = append(each, Schema{"required": []string{name}})
	}
	return each
}

// DefineSteps adds the schemas of the registered policies, and of an element of `use`.
func (s *Set) DefineSteps() error {
	policies, err := policyinfo.List()
	properties := Schema{
		"module":  described(s.option("string"), "Name of a module whose hooks run as this step.", ""),
		"options": Schema{"type": []string{"object", "null"}, "description": "Options for the module."},
		"when":    described(s.option("string"), "Run the step only for requests that match this expression, such as method('POST').", ""),
		"guard":   described(s.option("bool"), "Declares that this module, caddy step or plugin admits only the clients that may use the route.", ""),
	}
	names := []string{"module"}
	for _, p := range policies {
		names = append(names, p.Name)
		properties[p.Name] = s.Define(Name(p.Name)+"Policy", func() Schema { return described(s.policy(p), p.Help, "") })
	}
	step := Object(properties)
	step["oneOf"], s.Named["Step"] = requiring(names), step
	return err
}

func (s *Set) policy(p policyinfo.Policy) Schema {
	if p.TakesString {
		return s.option("string")
	}
	properties := Schema{}
	var required []string
	for _, o := range p.Options {
		schema := s.option(o.Type)
		if p.Name == "auth" && o.Name == "any" {
			schema = Array(Object(Schema{"jwt": s.ref("JwtPolicy"), "key-auth": s.ref("KeyAuthPolicy")}))
		}
		properties[o.Name] = described(schema, o.Help, o.Default)
		if o.Required {
			required = append(required, o.Name)
		}
	}
	if required == nil {
		return nullable(Object(properties)) // as in "- key-auth:"
	}
	return Object(properties, required...)
}

// option translates the type of a [policyinfo.Option].
func (s *Set) option(typ string) Schema {
	if first, second, ok := strings.Cut(typ, ", or "); ok {
		return AnyOf(s.option(first), s.option(second))
	}
	if item, ok := strings.CutPrefix(typ, "list of "); ok {
		return Array(s.option(item))
	}
	if member, ok := strings.CutPrefix(typ, "object of "); ok {
		return Schema{"type": "object", "additionalProperties": s.option(member)}
	}
	return s.orVariable(s.value(typ))
}

// orVariable also allows {env.NAME} in a resource file. Without quotes, YAML reads that as a mapping.
func (s *Set) orVariable(schema Schema) Schema {
	if !s.file || len(schema) == 0 {
		return schema
	}
	variable := s.Define("Variable", func() Schema {
		return Schema{"type": []string{"string", "object"}, "pattern": `\{env\.`, "propertyNames": Schema{"pattern": `^env\.`}, "minProperties": 1}
	})
	return Schema{"if": variable, "else": schema} // with anyOf, errors would ask for a variable
}

// value translates the type of a [resource.Field], or that of a scalar option.
func (s *Set) value(typ string) Schema {
	switch typ {
	case "string":
		if s.file {
			return Schema{"type": []string{"string", "number"}} // numbers need no quotes
		}
		return Schema{"type": "string"}
	case "strings", "ints":
		return nullable(Array(s.value(strings.TrimSuffix(typ, "s"))))
	case "int", "integer":
		return Schema{"type": "integer"}
	case "bool":
		return Schema{"type": "boolean"}
	case "duration", "size":
		return Schema{"type": []string{"string", "integer"}}
	case "time", "bytes":
		return Schema{"type": "string"}
	}
	return Schema{}
}
