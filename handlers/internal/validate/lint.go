package validate

import (
	"encoding/json"
	"slices"

	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Lint implements [policy.Linter].
func (v *Validate) Lint(where policy.LintContext) []string { return v.Findings(where).Messages() }

// Findings returns the warnings of Lint with their rules.
func (v *Validate) Findings(policy.LintContext) lint.Findings {
	step := lint.Validate{
		SubschemaKeywords: slices.Concat(keywordsWithSchemaMaps, keywordsWithSubschemas),
		OpenAPI:           v.OpenAPI,
		HasBodySchema:     v.Body != nil || len(v.Content) > 0,
		HasBodyOptions:    v.MaxBody != 0 || v.OptionalBody,
	}

	// part is the part of the request that the schema validates, and option is the schema's path in the step's options.
	addSchemas := func(part, option string, schema json.RawMessage) {
		walkSchema(option, schema, func(path string, keywords map[string]any) {
			step.Schemas = append(step.Schemas, lint.Schema{
				Part: part, Path: path, Keywords: keywords, Required: stringsOf(keywords["required"]),
			})
		})
	}

	schemasByPart := map[string]json.RawMessage{
		"body": v.Body, "query": v.Query, "headers": v.Headers, "cookies": v.Cookies, "path": v.Path,
	}
	for part, schema := range schemasByPart {
		addSchemas(part, part, schema)
	}
	for mediaType, schema := range v.Content {
		addSchemas("body", resource.MemberField("content", mediaType), schema)
	}
	return step.Findings()
}
