package openapi

import (
	"strings"
	"testing"
)

func TestUploadsThatAreDescribedAsURIs(t *testing.T) {
	const (
		uri       = `{type: string, format: uri}`
		file      = `{type: string, format: binary}`
		named     = `{schema: {$ref: "#/components/schemas/Profile"}}`
		multi     = `multipart/form-data: `
		unchecked = "does not check that avatar is a URI, because it may be a file"
		checked   = "[{paths./a.post accepts uploads of at most 32MiB unless its route has another max_body}]"
	)
	// profile returns a schema with the given type for its uploads.
	profile := func(upload string) string {
		return `{required: [avatar], properties: {avatar: ` + upload + `, ` +
			`scans: {type: array, items: ` + upload + `}, employer: {properties: {site: ` + uri + `}}}}`
	}
	asJSON := `{$ref: "#/$defs/Profile", $defs: {Profile: ` + profile(uri) + `}}`
	asForm := `{$ref: "#/$defs/form~1Profile", $defs: {form/Profile: ` + profile(file) + `}}`
	withFile := `{properties: {avatar: ` + file + `, site: ` + uri + `}}`

	for name, tt := range map[string]struct{ content, options, warning string }{
		"named, with JSON": {
			`application/json: ` + named + `, ` + multi + named,
			`body: ` + asJSON + `, content: {` + multi + asForm + `}`,
			unchecked,
		},
		"named, only as a form": {multi + named, `content: {` + multi + asForm + `}`, unchecked},
		"inline, with JSON": {
			`application/json: &s {schema: ` + profile(uri) + `}, ` + multi + `*s`,
			`body: ` + profile(uri) + `, content: {` + multi + profile(file) + `}`,
			unchecked,
		},
		"written for the form": {
			multi + `{schema: ` + profile(uri) + `}`, `content: {` + multi + profile(uri) + `}`, checked,
		},
		"declares its files": {
			`application/json: &s {schema: ` + withFile + `}, ` + multi + `*s`,
			`body: ` + withFile + `, content: {` + multi + `body}`,
			checked,
		},
	} {
		found := read(t, "3.0.3", strings.Join([]string{
			`components: {schemas: {Profile: ` + profile(uri) + `}}`,
			`paths: {/a: {post: {requestBody: {required: true, content: {` + tt.content + `}}}}}`,
		}, "\n"))
		checkUse(t, name, found, `[{validate: {openapi: true, max_body: 32MiB, `+tt.options+`}}]`, tt.warning)
	}
}
