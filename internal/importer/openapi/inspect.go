package openapi

import (
	"encoding/json"
	"slices"
)

// applicableSchemas returns a converted schema and those that can apply to the same value.
func applicableSchemas(schema any) (schemas []object) {
	seen := map[*definition]bool{}
	for queue := []any{schema}; len(queue) > 0; queue = queue[1:] {
		keywords, _ := queue[0].(object)
		schemas = append(schemas, keywords)
		if d, ok := keywords["$ref"].(*definition); ok && !seen[d] {
			queue = append(queue, d.schema)
			seen[d] = true
		}
		for _, keyword := range []string{"allOf", "anyOf", "oneOf"} {
			list, _ := keywords[keyword].([]any)
			queue = append(queue, list...)
		}
	}
	return schemas
}

// allowsType reports whether a converted schema names a type.
func allowsType(schema any, typ string) bool {
	return slices.ContainsFunc(applicableSchemas(schema), func(keywords object) bool {
		list, _ := keywords["type"].([]any)
		implied := typ == "object" && keywords["type"] == nil && keywords["properties"] != nil
		return keywords["type"] == typ || slices.Contains(list, any(typ)) || implied
	})
}

// isNestedArray reports whether a converted schema is that of an array of arrays or objects.
func isNestedArray(schema any) bool {
	return slices.ContainsFunc(applicableSchemas(schema), func(keywords object) bool {
		return allowsType(keywords["items"], "object") || allowsType(keywords["items"], "array")
	})
}

// acceptsAnyString reports whether a converted schema accepts every string.
func acceptsAnyString(schema any) bool {
	return schema != false && !slices.ContainsFunc(applicableSchemas(schema), func(keywords object) bool {
		// Any keyword but the following may reject a string.
		for keyword, value := range keywords {
			switch {
			case keyword == "type" && value == "string", keyword == "format" && value == "binary",
				keyword == "minLength" && value == json.Number("0"):
			case !slices.Contains([]string{"$ref", "allOf", "nullable", "readOnly", lossyKeyword}, keyword):
				return true
			}
		}
		return false
	})
}
