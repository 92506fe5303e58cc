package validate

import (
	"encoding/json"
	"fmt"
	"slices"
)

// The keywords of JSON Schema, drafts 4 to 2020-12, that hold subschemas. Those in keywordsWithSubschemas hold one or a
// list, and those in keywordsWithSchemaMaps hold an object of them.
var (
	keywordsWithSubschemas = []string{
		"allOf", "anyOf", "oneOf", "not", "if", "then", "else", "items",
		"prefixItems", "additionalItems", "unevaluatedItems", "contains", "additionalProperties",
		"unevaluatedProperties", "propertyNames", "contentSchema",
	}
	keywordsWithSchemaMaps = []string{
		"properties", "patternProperties", "dependentSchemas", "dependencies", "$defs", "definitions",
	}
)

// maxPath bounds the paths in warnings, which would otherwise grow quadratically with nesting.
const maxPath = 200

// walkSchema calls visit for a schema and for each of its subschemas, with their paths. path is that of the schema.
func walkSchema(path string, data json.RawMessage, visit func(path string, keywords map[string]any)) {
	var walk func(path string, node any)
	walk = func(path string, node any) {
		path = fmt.Sprintf("%.*s", maxPath, path) // truncate it
		switch node := node.(type) {
		case []any:
			for i, item := range node {
				walk(fmt.Sprintf("%s[%d]", path, i), item)
			}
		case map[string]any:
			visit(path, node)
			for keyword, value := range node {
				if members, ok := value.(map[string]any); ok && slices.Contains(keywordsWithSchemaMaps, keyword) {
					for name, member := range members {
						walk(path+"."+keyword+"."+name, member)
					}
				} else if slices.Contains(keywordsWithSubschemas, keyword) {
					walk(path+"."+keyword, value)
				}
			}
		}
	}

	var root any
	_ = json.Unmarshal(data, &root) // Provision reports invalid schemas
	walk(path, root)
}
