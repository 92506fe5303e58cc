package openapi

import (
	"strings"
	"testing"
)

const (
	damagedSchema = `{type: object, required: [a], discriminator: {propertyName: a, mapping: {x: A}}, dependentRequired: {a: [b]}, oneOf: [{$ref: "#/S/A"}], ` +
		`properties: {a: {type: [string], enum: [x], pattern: x, minLength: 1, format: date}, b: {multipleOf: 2, minimum: 1, exclusiveMinimum: true}}, ` +
		`patternProperties: {x: {items: {}, uniqueItems: true}}}`
	damagedV3 = `{openapi: 3.1.0, servers: [{url: "http://{h}/v1", variables: {h: {default: a}}}], security: [{k: []}], ` +
		`components: {securitySchemes: {k: {type: apiKey, in: query, name: k}}, schemas: {A: {allOf: [{$ref: "#/S/B"}, {}]}, B: ` + damagedSchema + `}}, ` +
		`paths: {"/{p}": {parameters: [{name: p, in: path, style: label, schema: {type: array}}], post: {security: [{k: []}, {}], ` +
		`parameters: [{name: q, in: query, content: {application/json: {schema: {}}}}], ` +
		`requestBody: {required: true, content: {multipart/form-data: {schema: {$ref: "#/S/B"}, encoding: {a: {explode: false}}}}}}}}}`
	damagedV2 = `{swagger: "2.0", host: a, basePath: /v1, schemes: [http], consumes: [text/json], security: [{k: []}], ` +
		`securityDefinitions: {k: {type: apiKey, in: query, name: k}}, paths: {/a: {put: {parameters: [{name: b, in: body, schema: {type: object}}]}, ` +
		`post: {parameters: [{name: f, in: formData, type: array, items: {type: string}, collectionFormat: ssv, required: true}]}}}}`
)

// eachValue calls visit for every value in a tree, with a function that replaces it.
func eachValue(value any, path string, visit func(path string, old any, set func(any))) {
	list, _ := value.([]any)
	for i, item := range list {
		visit(path, item, func(v any) { list[i] = v })
		eachValue(item, path, visit)
	}
	members, _ := value.(object)
	for name, member := range members {
		visit(path+"."+name, member, func(v any) { members[name] = v })
		eachValue(member, path+"."+name, visit)
	}
}

// No wrong value causes a panic, and one in a schema leaves the operation with its route and its other checks.
func TestDamagedDescriptions(t *testing.T) {
	options := withFiles(t, nil)
	options.ImportSecurity = true
	wrong, _ := decode([]byte(`[null, true, -1.5, "(", [], [null], {}, {"$ref": "#"}]`))
	for _, yaml := range []string{damagedV3, damagedV2} {
		root, _ := decode(jsonOf(t, strings.ReplaceAll(yaml, "#/S/", "#/components/schemas/")))
		eachValue(root, "", func(path string, old any, set func(any)) {
			defer set(old)
			for _, value := range wrong.([]any) {
				set(value)
				found, err := Read(encode(root), options)
				if !strings.Contains(path, ".schemas") {
					continue // elsewhere, it is enough that Read does not panic
				}

				switch {
				case err != nil:
					t.Errorf("Read with %s set to %v = %v, want a damaged schema tolerated", path, value, err)
				case len(found.Routes) != 1:
					t.Errorf("Read with %s set to %v = %+v, want one route", path, value, found)
				case !strings.Contains(string(found.Routes[0].Use), `"path.p"`):
					t.Errorf("steps with %s set to %v = %s, want path.p validated", path, value, found.Routes[0].Use)
				}
			}
		})
	}
}
