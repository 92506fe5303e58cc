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
	var root any
	_ = json.Unmarshal(data, &root) // Provision reports invalid schemas
	walkDecoded(path, root, visit)
}

// walkDecoded is like walkSchema, for a decoded schema or list of schemas.
func walkDecoded(path string, node any, visit func(path string, keywords map[string]any)) {
	path = fmt.Sprintf("%.*s", maxPath, path) // truncate it
	switch node := node.(type) {
	case []any:
		for i, item := range node {
			walkDecoded(fmt.Sprintf("%s[%d]", path, i), item, visit)
		}
	case map[string]any:
		visit(path, node)
		for keyword, value := range node {
			walkKeyword(path+"."+keyword, keyword, value, visit)
		}
	}
}

// walkKeyword walks the subschemas in the value of a keyword, if it has any. path is that of the keyword.
func walkKeyword(path, keyword string, value any, visit func(path string, keywords map[string]any)) {
	if members, ok := value.(map[string]any); ok && slices.Contains(keywordsWithSchemaMaps, keyword) {
		for name, member := range members {
			walkDecoded(path+"."+name, member, visit)
		}
	} else if slices.Contains(keywordsWithSubschemas, keyword) {
		walkDecoded(path, value, visit)
	}
}
