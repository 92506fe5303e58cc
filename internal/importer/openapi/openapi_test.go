package openapi

import (
	"encoding/json"
	"fmt"
	"io/fs"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func jsonOf(t testing.TB, yaml string) json.RawMessage {
	t.Helper()
	data, err := manifest.ToJSON([]byte(yaml))
	if err != nil {
		t.Fatalf("%s: %v", yaml, err)
	}
	return data
}

// withFiles returns options under which references find the given files.
func withFiles(t testing.TB, files map[string]string) Options {
	return Options{Namespace: "default", Name: "api.yaml", Load: func(path string) (json.RawMessage, error) {
		if files[path] == "" {
			return nil, fs.ErrNotExist
		}
		return jsonOf(t, files[path]), nil
	}}
}

func readWith(t *testing.T, options Options, yaml string) *Result {
	t.Helper()
	found, err := Read(jsonOf(t, yaml), options)
	if err != nil {
		t.Fatalf("%.300s: %v", yaml, err)
	}
	return found
}

// read reads a description in YAML that has the usual head.
func read(t *testing.T, version, rest string) *Result {
	t.Helper()
	head := "openapi: "
	if version == "2.0" {
		head = "swagger: "
	}
	return readWith(t, withFiles(t, nil), head+version+"\ninfo: {title: 'Shop: orders & more', version: 1}\n"+rest)
}

// checkUse compares the steps of the first route with some in YAML, and the warnings with a part of them.
func checkUse(t *testing.T, what string, found *Result, use, warning string) {
	t.Helper()
	got, _ := decode(found.Routes[0].Use)
	want, _ := decode(jsonOf(t, use))
	if !cmp.Equal(want, got) {
		t.Errorf("%s:\ngot  %s\nwant %s", what, found.Routes[0].Use, encode(want))
	}

	var listed []struct{ place, problem string }
	for _, w := range found.Warnings {
		listed = append(listed, struct{ place, problem string }{w.Place, w.Problem})
	}

	warnings := fmt.Sprint(listed)
	if !strings.Contains(warnings, warning) {
		t.Errorf("%s: Read gave the warnings %s, want one containing %q", what, warnings, warning)
	}
	if warning == "" && found.Warnings != nil {
		t.Errorf("%s: Read gave the warnings %s, want none", what, warnings)
	}
}

const orders = `
servers:
  - { url: "https://{region}.shop.test/v1", variables: { region: { default: eu } } }
  - { url: "https://test.shop.test/v1" }
paths:
  /orders:
    parameters:
      - { $ref: "#/components/parameters/Limit" }
    get:
      operationId: list orders
      parameters:
        - { name: X-Trace, in: header, required: true, schema: { type: string } }
        - { name: Accept, in: header, schema: { type: string } }
        - { name: ids, in: query, schema: { type: array, items: { $ref: "#/components/schemas/ID" } } }
        - { name: csv, in: query, explode: false, schema: { type: array, items: { type: string } } }
        - { name: session, in: cookie, schema: { type: string } }
    post:
      requestBody:
        required: true
        content:
          application/json:
            schema: { $ref: "#/components/schemas/Order" }
  /orders/{id}:
    put:
      requestBody: { content: { application/xml: {}, application/json: {} } }
components:
  parameters:
    Limit: { name: limit, in: query, schema: { type: integer, minimum: 0, exclusiveMinimum: true, description: how many } }
  schemas:
    ID: { type: integer }
    Order:
      required: [id, item]
      properties:
        id: { type: integer, readOnly: true }
        item: { type: string, nullable: true, example: a pen }
        parts: { type: array, items: { $ref: "#/components/schemas/Order" } }
`

func TestRead(t *testing.T) {
	found := read(t, "3.0.3", orders)
	if s := found.Service; s.Name != "Shop-orders-more" || !cmp.Equal(s.URLs, []string{"https://eu.shop.test"}) {
		t.Errorf("got the service %s at %v", s.Name, s.URLs)
	}

	var got []string
	for _, r := range found.Routes {
		got = append(got, fmt.Sprintf("%s %v%v%s %s", r.Name, r.Methods, r.Paths, r.Service, r.Use))
	}
	want := []string{
		`list-orders [GET][/v1/orders]Shop-orders-more [{"validate":{"cookies":{"properties":{"session":{"type":"string"}},"type":"object"},` +
			`"headers":{"properties":{"x-trace":{"type":"string"}},"required":["x-trace"],"type":"object"},` +
			`"query":{"$defs":{"ID":{"type":"integer"}},"properties":{"csv":{"items":{"type":"string"},"type":"array"},"ids":{"items":{"$ref":"#/$defs/ID"},"type":"array"},` +
			`"limit":{"exclusiveMinimum":0,"type":"integer"}},"type":"object"},"styles":{"query.csv":{"explode":false,"style":"form"}}}}]`,
		`post-orders [POST][/v1/orders]Shop-orders-more [{"validate":{"body":{"$defs":{"Order":{"properties":{"id":{"readOnly":true,"type":"integer"},"item":{"nullable":true,"type":"string"},` +
			`"parts":{"items":{"$ref":"#/$defs/Order"},"type":"array"}},"required":["id","item"]}},"$ref":"#/$defs/Order"},"openapi":true,` +
			`"query":{"properties":{"limit":{"exclusiveMinimum":0,"type":"integer"}},"type":"object"}}}]`,
		`put-orders-id [PUT][/v1/orders/{id}]Shop-orders-more [{"validate":{"content":{"application/json":true,"application/xml":true},"optional_body":true}}]`,
	}

	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("routes (-want +got):\n%s", diff)
	}
	warnings := []Warning{
		{Rule: lint.OpenAPIServer, Place: "servers[1]", Problem: "is not used, only the first server is"},
		{
			Rule:    lint.OpenAPIUnchecked,
			Place:   "paths./orders/{id}.put.requestBody.content.application/json",
			Problem: "has no schema, so the body is not checked",
		},
	}

	if diff := cmp.Diff(warnings, found.Warnings); diff != "" {
		t.Errorf("warnings (-want +got):\n%s", diff)
	}
}

func TestOperations(t *testing.T) {
	const form, multi = "application/x-www-form-urlencoded", "multipart/form-data"
	for _, tt := range []struct{ version, operation, options, warning string }{
		{"3.0.3", `parameters: [{name: id, in: path, required: true, schema: {type: string}}]`, "", ""},
		{
			"3.0.3",
			`parameters: [{name: id, in: path, style: matrix, explode: true, schema: {type: integer, maximum: 9223372036854775807}}]`,
			`{path: {type: object, properties: {id: {type: integer, maximum: 9223372036854775807}}}, styles: {path.id: {style: matrix, explode: true}}}`,
			"",
		},
		{
			"3.0.3",
			`parameters: [{name: p, in: query, schema: {type: object}}, {name: d, in: query, style: deepObject, schema: {}},
				{name: e, in: query, allowEmptyValue: true, schema: {type: boolean}}, {name: j, in: query, content: {application/json: {schema: {type: array}}}}]`,
			`{query: {type: object, properties: {p: {type: object}, d: {}, e: {type: boolean}, j: {type: array}}},
				styles: {query.p: {style: form}, query.d: {style: deepObject}, query.e: {allow_empty: true}, query.j: {style: json}}}`, "",
		},
		{
			"3.0.3",
			`parameters: [{name: a, in: Query}]`,
			"",
			"parameters[0] is not checked: its field in is invalid; did you mean query?",
		},
		{"3.0.3", `requestbody: {}`, "", "post.requestbody is ignored"},
		{"3.0.3", `parameters: [{$ref: "https://a.test/p.yaml"}]`, "", "references to the network are not followed"},
		{
			"3.0.3",
			`parameters: [{name: a, in: query, required: "true"}]`,
			`{query: {type: object, properties: {a: true}}}`,
			"required is ignored: it must be a bool",
		},
		{
			"3.0.3",
			`parameters: [{name: a_b, in: header, required: true}]`,
			`{headers: {type: object, properties: {a_b: true}}}`,
			"is the header a_b, which Caddy drops",
		},
		{
			"3.0.3", `parameters: [{name: a, in: query, required: true, schema: {type: array, items: {type: object}}}]`,
			`{query: {type: object, properties: {a: true}}}`, "only deepObject and JSON can serialize",
		},
		{
			"3.0.3",
			`requestBody: {required: true, content: {application/json: &s {schema: {type: object}}, "text/json; v=1": *s, "application/*+json": *s, text/xml: *s,
				application/json-patch+json: {schema: {type: array}}, image/png: {schema: {type: string, format: binary}}}}`,
			`{body: {type: object}, content: {text/json: body, text/xml: true, image/png: true, application/json-patch+json: {type: array}}}`,
			"[{paths./a/{id}.post.requestBody.content.text/xml is not checked, because only JSON and forms are}]",
		},
		{
			"3.0.3",
			`requestBody: {content: {` + form +
				`: {schema: {properties: {a: {type: array}}}, encoding: {a: {style: pipeDelimited}}}}}`,
			`{optional_body: true, content: {` + form +
				`: {properties: {a: {type: array}}}}, styles: {body.a: {style: pipeDelimited}}}`,
			"",
		},
		{
			"2.0",
			`parameters: [{name: b, in: body, required: true, schema: {type: object, x-nullable: true}}]`,
			`{openapi: true, body: {type: object, nullable: true}}`,
			"",
		},
		{
			"2.0",
			`parameters: [{name: c, in: query, type: array}, {name: t, in: query, type: array, collectionFormat: tsv}, {name: m, in: query, type: array, collectionFormat: multi}]`,
			`{query: {type: object, properties: {c: {type: array}, t: {type: array}, m: {type: array}}}, styles: {query.c: {style: form, explode: false}, query.t: {style: tabDelimited}}}`,
			"",
		},
		{
			"2.0", `consumes: [` + multi + `], parameters: [{name: f, in: formData, type: file, required: true}]`,
			`{max_body: 32MiB, content: {` + multi +
				`: {type: object, required: [f], properties: {f: {type: string, format: binary}}}}}`,
			"accepts uploads of at most 32MiB",
		},
		{
			"2.0",
			`parameters: [{name: a, in: body, schema: {}}, {name: b, in: body, schema: {}}]`,
			"",
			"has a body that is not checked: multiple body parameters",
		},
	} {
		use := "null"
		if tt.options != "" {
			use = "[{validate: " + tt.options + "}]"
		}
		operation := strings.ReplaceAll(tt.operation, "\t", " ")
		checkUse(
			t, operation, read(t, tt.version, `paths: {"/a/{id}": {post: {`+operation+`}}}`),
			strings.ReplaceAll(use, "\t", " "), tt.warning,
		)
	}
}

// An operation keeps its route and its other checks, whatever is wrong with a schema.
func TestSchemas(t *testing.T) {
	const named = `components: {schemas: {用户: {type: string}, 数量: {type: integer}, Pet: {discriminator: {propertyName: kind}},
  Cat: {allOf: [{$ref: "#/components/schemas/Pet"}, {required: [lives]}]}}}`
	for _, tt := range []struct{ version, schema, want, warning string }{
		{
			"3.0.0",
			`{minimum: 1, exclusiveMinimum: true, maximum: 2, exclusiveMaximum: false}`,
			`{body: {exclusiveMinimum: 1, maximum: 2}}`,
			"",
		},
		{
			"3.1.0",
			`{properties: {title: {const: null}, example: {required: [a, a]}}}`,
			`{body: {properties: {title: {const: null}, example: {required: [a]}}}}`,
			"",
		},
		{
			"3.1.0",
			`{$ref: "#/components/schemas/用户", maxLength: 1}`,
			`{body: {$ref: "#/$defs/%E7%94%A8%E6%88%B7", maxLength: 1, $defs: {用户: {type: string}}}}`,
			"",
		},
		{
			"3.0.0",
			`{$ref: "#/components/schemas/数量", maximum: 1}`,
			`{body: {$ref: "#/$defs/%E6%95%B0%E9%87%8F", $defs: {数量: {type: integer}}}}`,
			"",
		},
		{"3.0.0", `{format: uri}`, `{openapi: true, body: {format: uri}}`, ""},
		{"3.0.0", `{pattern: "^(?=a)"}`, `{openapi: true, body: {pattern: "^(?=a)"}}`, ""},
		{
			"3.0.0",
			`{type: string, pattern: "("}`,
			`{body: {type: string}}`,
			"schema.pattern is not checked: it is not a valid regular expression",
		},
		{
			"3.0.0",
			`{type: int, maximum: 1, required: true, minLength: "1"}`,
			`{body: {maximum: 1}}`,
			"schema.type is not checked",
		},
		{"3.0.0", `{type: string, enum: [1, 2], minimum: 1}`, `{body: {type: string}}`, "schema.enum is not checked"},
		{
			"3.0.0",
			`{items: {$ref: "#/nowhere"}}`,
			`{body: {items: {}}}`,
			"schema.items is not checked: it refers to #/nowhere, which is not in the document",
		},
		// A subschema that accepts too much must not make its parent reject valid values.
		{
			"3.0.0",
			`{oneOf: [{$ref: "http://a.test/a"}, {type: string}], not: {pattern: "("}}`,
			`{openapi: true, body: {anyOf: [{}, {type: string}]}}`,
			"network",
		},
		{
			"3.0.0", `{$ref: "#/components/schemas/Pet"}`,
			`{openapi: true, body: {$ref: "#/$defs/Pet", $defs: {Pet: {discriminator: {propertyName: kind, mapping: {Cat: "#/$defs/Cat"}}}, ` +
				`Cat: {allOf: [{$ref: "#/$defs/2~1Pet"}, {required: [lives]}]}, 2/Pet: {}}}}`, "",
		},
		{
			"3.0.0", `{oneOf: [{$ref: "#/components/schemas/Cat"}]}`,
			`{openapi: true, body: {allOf: [{anyOf: [{$ref: "#/$defs/Cat"}]}], ` +
				`discriminator: {propertyName: kind, mapping: {Cat: "#/$defs/Cat"}}, $defs: {Cat: {allOf: [{$ref: "#/$defs/Pet"}, {required: [lives]}]}, Pet: {}}}}`, "",
		},
	} {
		found := read(
			t,
			tt.version,
			named+"\npaths: {/a: {post: {requestBody: {required: true, content: {application/json: {schema: "+
				tt.schema+"}}}}}}",
		)
		checkUse(t, tt.schema, found, "[{validate: "+tt.want+"}]", tt.warning)
	}
}

func TestLargeSchema(t *testing.T) {
	var wide []string
	for i := range 5000 {
		wide = append(wide, fmt.Sprintf("property%d: {type: string}", i))
	}

	found := read(t, "3.1.0", `paths: {/a: {post: {requestBody: {required: true, content: {application/json: {schema: `+
		`{required: [a], properties: {a: {properties: {id: {readOnly: true}, b: {properties: {`+
		strings.Join(wide, ", ")+`}}}}}}}}}}}}`)
	const want = `[{validate: {openapi: true, body: {required: [a], properties: {a: {properties: {id: {readOnly: true}, b: true}}}}}}]`
	checkUse(t, "a large schema", found, want, "values nested deeper than level 1 are not checked")

	deep := strings.Repeat("{items: ", 300) + "{}" + strings.Repeat("}", 300)
	found = read(t, "3.1.0", `paths: {/a: {post: {requestBody: {content: {application/json: {schema: `+deep+`}}}}}}`)
	checkUse(t, "a deep schema", found, "null", "paths./a.post is not checked")
}

func TestFiles(t *testing.T) {
	options := withFiles(t, map[string]string{
		"ops/create.yaml":     `{requestBody: {required: true, content: {application/json: {schema: {$ref: "../../shared/Item.yaml"}}}}, responses: {200: {$ref: gone.yaml}}}`,
		"../shared/Item.yaml": `{properties: {a: {$ref: "#/$defs/Item"}, b: {$ref: "#"}}, $defs: {Item: {type: string}}}`,
	})

	found := readWith(t, options, `{openapi: 3.1.0, paths: {/a: {post: {$ref: ops/create.yaml}}}}`)
	const want = `[{validate: {body: {$ref: "#/$defs/Item", $defs: {Item: {properties: {a: {$ref: "#/$defs/2~1Item"}, b: {$ref: "#/$defs/Item"}}}, 2/Item: {type: string}}}}}]`
	checkUse(t, "files", found, want, "")

	options.Load = func(path string) (json.RawMessage, error) {
		t.Errorf("Read loaded %s, want nothing loaded for a reference that is not relative", path)
		return nil, fs.ErrNotExist
	}

	for _, ref := range []string{
		"https://a.test/a", "//a.test/a", `\\a.test\a`, "%2F%2Fa.test/a", "file:///a", "/a.yaml",
	} {
		_, err := Read(jsonOf(t, `{openapi: 3.1.0, paths: {/a: {$ref: '`+ref+`'}}}`), options)
		if err == nil || !strings.Contains(err.Error(), "is not a relative path") {
			t.Errorf("Read with the reference %s = %v, want it rejected as not a relative path", ref, err)
		}
	}
}

func TestPaths(t *testing.T) {
	const shelf = `{get: {parameters: [{name: name, in: path, schema: {type: string, pattern: "shelves/[^/]+"}}]}}`
	for paths, want := range map[string]string{
		`"/v1/{name=shelves/*/books/**}": {get: {}}`:            "[/v1/shelves/{name-part}/books/*]",
		`"/v1/{name}": ` + shelf:                                "[/v1/shelves/{name-part} /v1/{name}]",
		`"/v1/{name}": ` + shelf + `, "/v1/{other}": {get: {}}`: "[/v1/shelves/{name-part}][/v1/{other}]",
		`"/{proxy+}": {get: {}}`:                                "[/*]",
		`"/{id}/{id}": {get: {}}`:                               "[/{id}/{id-2}]",
		`"/{y:[0-9]{4}}/{m}": {get: {}}`:                        "[/{y:[0-9]{4}}/{m}]",
		`"/a#one": {get: {}}, "/a#two": {get: {}}`:              "[/a]",
	} {
		got := ""
		for _, route := range read(t, "3.1.0", "paths: {"+paths+"}").Routes {
			got += fmt.Sprint(route.Paths)
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", paths, got, want)
		}
	}

	checkUse(t, "a query", read(t, "3.1.0", `paths: {"/a?b={b}": {get: {}}}`), "null", "has a query in its path")
	found := read(
		t,
		"3.1.0",
		`paths: {"/{a}": {get: {parameters: [{name: a, in: path, schema: {type: integer}}]}}, "/{b}": {get: {}}, /c*d: {get: {}}}`,
	)

	checkUse(t, "one pattern", found, "null", "they share a route that checks neither")
	if !found.IsIncomplete || !strings.Contains(found.Warnings[0].Problem, "cannot be a route") {
		t.Errorf("got %+v", found)
	}
}

func BenchmarkImport(b *testing.B) {
	for _, count := range []int{1000, 10_000} {
		paths := make([]string, count)
		for i := range paths {
			paths[i] = fmt.Sprintf(
				`"/p%d": {"post": {"operationId": "same", "parameters": [{"name": "n", "in": "query", "schema": {"type": "integer", "format": "x"}}],
				"requestBody": {"content": {"application/json": {"schema": {"required": ["a%[1]d"], "properties": {"a%[1]d": {"type": "string"}}}}}}}}`,
				i,
			)
		}

		data := json.RawMessage(`{"openapi": "3.1.0", "paths": {` + strings.Join(paths, ",") + `}}`)
		b.Run(fmt.Sprint(count), func(b *testing.B) {
			for b.Loop() {
				found, err := Read(data, withFiles(b, nil))
				if err != nil {
					b.Fatal(err)
				}
				found.RecordGuards()
			}
		})
	}
}

// A description with a structural error is rejected: routes would be missing, or check less than it says.
func TestStructuralErrorsAreRejected(t *testing.T) {
	for paths, want := range map[string]string{
		`{}`:                          "paths is missing or empty, so there is nothing to import",
		`{orders: {get: {}}}`:         "paths.orders must begin with /",
		`{/a: 1, /b: {get: 1}}`:       "paths./a must be an object\npaths./b.get must be an object",
		`{/a: {gett: {}}}`:            "paths./a.gett is not a method; did you mean get?",
		`{/a: {$ref: "#/paths/~1a"}}`: "paths./a refers to itself",
		`{/a: {post: {requestBody: {contents: {}}}}}`:                         "paths./a.post.requestBody has no content",
		`{/a: {post: {requestBody: {$ref: "#/components/requestBodies/A"}}}}`: "paths./a.post.requestBody refers to #/components/requestBodies/A, which is not in the document",
		`{/a: {get: {parameters: [{$ref: "other.yaml#/a"}]}}}`:                "paths./a.get.parameters[0] refers to other.yaml#/a, which cannot be read: file does not exist",
	} {
		data, err := manifest.ToJSON([]byte("{openapi: 3.1.0, paths: " + paths + "}"))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := Read(data, withFiles(t, nil)); err == nil || err.Error() != want {
			t.Errorf("%s: got %v\nwant %s", paths, err, want)
		}
	}
}
