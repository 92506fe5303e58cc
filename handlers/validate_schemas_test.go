package handlers

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"testing"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/google/go-cmp/cmp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/validate"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/gateway"
	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/lib/benchtest/seedtest"
	"github.com/dgate-io/caddy-dgate/internal/manifest"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// loadValidate provisions the policy validate with options in YAML.
func loadValidate(options string) (*validate.Validate, policy.Traits, error) {
	data, err := manifest.ToJSON([]byte(options))
	if err != nil {
		return nil, policy.Traits{}, err
	}
	handler, traits, err := validate.Spec().Decode(new(policy.Env), data)
	if err != nil {
		return nil, traits, err
	}
	return handler.(*validate.Validate), traits, handler.(*validate.Validate).Provision(caddy.Context{})
}

func mustLoadValidate(t testing.TB, options string) *validate.Validate {
	t.Helper()
	v, _, err := loadValidate(options)
	if err != nil {
		t.Fatalf("%s: %v", options, err)
	}
	return v
}

// sendToValidate sends a request with pairs of header names and values. See [violationsOf] for the result.
func sendToValidate(t *testing.T, v *validate.Validate, method, target, body string, header ...string) string {
	t.Helper()
	r := httptest.NewRequest(method, target, strings.NewReader(body))
	for pair := range slices.Chunk(header, 2) {
		r.Header.Add(pair[0], pair[1])
	}
	return violationsOf(t, v, caddyhttp.PrepareRequest(r, caddy.NewReplacer(), nil, nil), body)
}

// violationsOf returns "" if a request reaches the upstream with its body, and else the status and the violations.
func violationsOf(t *testing.T, v *validate.Validate, r *http.Request, body string) string {
	t.Helper()
	w := httptest.NewRecorder()
	err := v.ServeHTTP(
		w, r,
		caddyhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
			if got, _ := io.ReadAll(r.Body); string(got) != body {
				t.Errorf("the upstream got %q, not %q", got, body)
			}
			return nil
		}),
	)
	if err != nil {
		t.Fatal(err)
	}

	if w.Code == http.StatusOK {
		return ""
	}
	var problem struct {
		Errors []struct{ Field, Problem string }
	}
	if err := json.Unmarshal(w.Body.Bytes(), &problem); err != nil {
		t.Fatal(err)
	}

	return fmt.Sprint(w.Code, " ", problem.Errors)
}

// expectViolations checks a result of sendToValidate: want is a part of it, or "" for a request that passes.
func expectViolations(t *testing.T, what, got, want string) {
	t.Helper()
	if !strings.Contains(got, want) {
		t.Errorf("validating %.200s = %q, want it to contain %q", what, got, want)
	}
	if want == "" && got != "" {
		t.Errorf("validating %.200s = %q, want it to pass", what, got)
	}
}

func TestValidateQuery(t *testing.T) {
	for options, queries := range map[string]map[string]string{
		`query: {$defs: {n: {type: integer}}, allOf: [{properties: {a: {$ref: "#/$defs/n"}, b: {anyOf: [{type: boolean}, {type: "null"}]}, c: {items: {enum: [1, 2]}, type: array}}}]}`: {
			"a=1&b=true&c=1&c=2": "", "a=x": "query.a must be an integer", "b=1": "query.b must be",
			"c=3":               "query.c[0] must be one of",
			"c[]=1&c[]=2&z[]=x": "", "c[]=3": "query.c[0] must be one of", "[a]=x": "query.a must",
			"a[b]c=1": "query.a must", "a=1&a[]=x": "query.a must",
		},
		`{query: {properties: {o: {properties: {max: {type: integer, maximum: 9}}}}}, styles: {query.o: {}}}`: {
			"max[]=99": "query.o.max must be at most 9", "max=1&z[]=99": "",
		},
		`query: {additionalProperties: {type: integer}, properties: {s: {}}}`: {
			"a=1&s=x": "", "a=x": "query.a must be an integer",
		},
		`{query: {properties: {f: {maxLength: 9}, n: {type: integer}, s: {}}}, styles: {query.f: {allow_reserved: true}}}`: {
			"f=a==1;b=2&n=1": "", "f=a;123456789": "query.f must", "s=a;b": "must be a valid query",
			"f=a;n=x": "must be a valid query", "f;a=1": "must be a valid query",
		},
		`query: {properties: {u: {format: uri}, i: {format: iri}}}`: {
			"u=http://a/b%2520c&i=http://a/%C3%A4": "", "u=http://a/b+c": "query.u must",
			"u=http://a/%3Cb": "query.u must", "u=http://a/%C3%A4": "query.u must",
		},
		// Alternatives get a second reading as strings, each field on its own. A list of types does not.
		`query: {$defs: {n: {anyOf: [{type: integer, maximum: 9}, {type: string, pattern: "^5"}]}}, properties: {a: {$ref: "#/$defs/n"}, b: {$ref: "#/$defs/n"}, c: {type: [integer, string], maximum: 9}}}`: {
			"a=1&b=50": "", "a=60": "query.a must match", "c=50": "query.c must be at most 9",
		},
		`{query: {required: [a], properties: {a: {type: boolean}, b: {type: boolean}}}, styles: {query.a: {allow_empty: true}}}`: {
			"a=": "", "a": "", "": "query.a is required", "a=x": "query.a must be", "a=&b=": "query.b must be",
			"a=&a=x": "query.a must be",
		},
		`{query: {required: [p], properties: {id: {}, p: {properties: {page: {type: integer}}}, o: {required: [size], properties: {id: {}, size: {type: integer}, x: {}}}}}, styles: {query.p: {}, query.o: {}}}`: {
			"": "", "page=1&id=1": "", "page=x": "query.p.page must be an integer", "x=1": "query.o.size is required",
			"p=1&page=x": "query.p must not have both",
		},
		`{query: {properties: {f: {properties: {ids: {type: array, items: {type: integer}}, to: {properties: {n: {type: integer}}}}}}}, styles: {query.f: {style: deepObject}}}`: {
			"f[ids][]=1&f[ids][]=2&f[to][n]=1":          "",
			"f[ids][0]=1&f[ids][10]=x&f[ids][9]=1":      "query.f.ids[2] must be an integer",
			"f[to][n]=x":                                "query.f.to.n must be",
			"f[to][n]=1&f[to][n]=2":                     "query.f.to.n must be",
			"f[to]=1&f[to][n]=2":                        "both a value and members",
			"f" + strings.Repeat("[a]", 100_000) + "=1": "",
		},
		`{query: {properties: {j: {required: [a]}}}, styles: {query.j: {style: json}}}`: {
			`j={"a":1}`: "", `j={}`: "query.j.a is required", `j={`: "query.j must be JSON", `j={"a":1,"a":2}`: "twice",
			`j={"a":1}&j={}`: "must be given once",
		},
	} {
		v := mustLoadValidate(t, options)
		for query, want := range queries {
			expectViolations(t, options+" "+query, sendToValidate(t, v, "GET", "/?"+query, ""), want)
		}
	}
}

// serializeStyle writes a list, or the names and values of an object, as the specification of a style says.
func serializeStyle(style string, explode, isObject bool, items []string) url.Values {
	joined := items
	if explode && isObject {
		joined = nil
		for pair := range slices.Chunk(items, 2) {
			joined = append(joined, pair[0]+"="+pair[1])
		}
	}

	var text string
	switch {
	case style == "deepObject" || (style == "form" && explode && isObject):
		fields := url.Values{}
		for pair := range slices.Chunk(items, 2) {
			if style == "deepObject" {
				fields.Set("v["+pair[0]+"]", pair[1])
			} else {
				fields.Set(pair[0], pair[1])
			}
		}
		return fields

	case style == "form" && explode:
		return url.Values{"v": items}
	case style == "label" && explode:
		text = "." + strings.Join(joined, ".")
	case style == "matrix" && explode && isObject:
		text = ";" + strings.Join(joined, ";")
	case style == "matrix" && explode:
		text = ";v=" + strings.Join(joined, ";v=")

	default:
		delimiter := map[string]string{
			"form":           ",",
			"simple":         ",",
			"label":          ",",
			"matrix":         ",",
			"spaceDelimited": " ",
			"pipeDelimited":  "|",
			"tabDelimited":   "\t",
		}
		text = map[string]string{"label": ".", "matrix": ";v="}[style] + strings.Join(joined, delimiter[style])
	}

	return url.Values{"v": {text}}
}

// requestWithFields returns a request that has fields in one of its parts. The path and the headers have only v.
func requestWithFields(part string, fields url.Values) *http.Request {
	r := httptest.NewRequest(http.MethodGet, "/", nil)
	r = caddyhttp.PrepareRequest(r, caddy.NewReplacer(), nil, nil)

	switch part {
	case "query":
		r.URL.RawQuery = fields.Encode()
	case "headers":
		r.Header["V"] = fields["v"]
	case "cookies":
		r.Header.Set("Cookie", strings.ReplaceAll(fields.Encode(), "&", "; "))
	case "path":
		routing := router.Match{
			Route: &router.Route{Resource: &resource.Route{Paths: []string{"/{v}"}}},
			Path:  "/" + url.PathEscape(fields.Get("v")),
		}
		request.StateOf(r).Chain = &request.Chain{
			Match: gateway.Match{Routing: routing}, Params: new(router.ParamReader),
		}
	}
	return r
}

// Every style decodes to the value that was serialized.
func TestValidateStylesRoundTrip(t *testing.T) {
	stylesByPart := map[string][]string{
		"query":   {"form", "spaceDelimited", "pipeDelimited", "tabDelimited", "deepObject"},
		"path":    {"simple", "label", "matrix", "spaceDelimited", "pipeDelimited", "tabDelimited"},
		"headers": {"simple", "spaceDelimited", "pipeDelimited", "tabDelimited"},
		"cookies": {"form"},
	}

	random := seedtest.Rand(1, 2)
	for _, part := range []string{"query", "path", "headers", "cookies"} {
		for _, style := range stylesByPart[part] {
			for i := range 20 {
				explode, isObject := i%2 == 0, i%4 < 2 || style == "deepObject"
				if explode && strings.HasSuffix(style, "Delimited") {
					continue
				}

				schema := `{type: array, items: {type: integer}}`
				list := []int{}
				members := map[string]int{}
				var items []string
				for n := range 1 + random.IntN(4) {
					value := random.IntN(200) - 100
					list, members[fmt.Sprint("k", n)] = append(list, value), value
					if isObject {
						items = append(items, fmt.Sprint("k", n))
					}
					items = append(items, fmt.Sprint(value))
				}

				want, _ := json.Marshal(map[string]any{"v": list})
				if isObject {
					schema = `{type: object, additionalProperties: {type: integer}}`
					want, _ = json.Marshal(map[string]any{"v": members})
				}

				// With const, the schema accepts nothing but the value that was serialized.
				options := fmt.Sprintf(
					`{%s: {const: %s, properties: {v: %s}}, styles: {%[1]s.v: {style: %[4]s, explode: %t}}}`,
					part, want, schema, style, explode,
				)
				v := mustLoadValidate(t, options)
				fields := serializeStyle(style, explode, isObject, items)
				if got := violationsOf(t, v, requestWithFields(part, fields), ""); got != "" {
					t.Errorf("%s: %v got %s, want it to pass", options, fields, got)
				}
				if got := violationsOf(t, v, requestWithFields(part, nil), ""); got == "" {
					t.Errorf("%s: a request without the value passes, want a violation", options)
				}
			}
		}
	}
}

func TestValidateHeadersAndCookies(t *testing.T) {
	v := mustLoadValidate(
		t, `{headers: {properties: {X-IDs: {type: array, items: {type: integer}}}}, styles: {headers.x-ids: {}},
		cookies: {required: [n], properties: {n: {type: integer}, s: {maxLength: 3}}}}`,
	)

	got := sendToValidate(t, v, "GET", "/", "", "X-Ids", "1, 2", "X-Ids", "3", "Cookie", `a=b; n="1"; s=a%20b`)
	expectViolations(t, "valid", got, "")

	got = sendToValidate(t, v, "GET", "/", "", "X-Ids", "1,x", "Cookie", "n=1")
	expectViolations(t, "item", got, "headers.X-IDs[1] must be an integer")

	got = sendToValidate(t, v, "GET", "/", "")
	expectViolations(t, "missing", got, "cookies.n is required")

	got = sendToValidate(t, v, "GET", "/", "", "Cookie", `n=1; s=a"b\c`)
	expectViolations(t, "one that net/http skips", got, "cookies.s must have at most")
}

func TestValidateContent(t *testing.T) {
	v := mustLoadValidate(t, `{max_body: 400, styles: {body.tags: {explode: false}},
		body: {required: [n], properties: {n: {type: integer}, tags: {type: array, items: {enum: [a, b]}}, note: {maxLength: 3},
			meta: {type: object, required: [k]}, file: {type: string, format: binary}}},
		content: {application/x-www-form-urlencoded: body, multipart/form-data: body, text/json: body, "image/*": true, application/json-patch+json: {type: array}}}`)

	const urlEncoded, multi = "application/x-www-form-urlencoded", "multipart/form-data; boundary=B"
	form := func(parts ...string) string {
		return "--B\r\nContent-Disposition: form-data; name=" +
			strings.Join(parts, "\r\n--B\r\nContent-Disposition: form-data; name=") + "\r\n--B--\r\n"
	}

	const n = "n\r\n\r\n1"
	for _, tt := range []struct{ media, body, want string }{
		{"application/json", `{"n": 1}`, ""},
		{"text/json", `{}`, "body.n is required"},
		{"application/json-patch+json", `[]`, ""},
		{"application/json-patch+json", `{"n": 1}`, "body must be an array"},
		{"IMAGE/png", strings.Repeat("\xff", 1000), ""},
		{"image/png", "", "body is required"},
		{"text/plain", "n=1", "415 [{headers.content-type must be application/json or application/json-patch+json or"},
		{urlEncoded, "n=1&tags=a,b", ""},
		{urlEncoded, "n=1&n=2", "body.n must be an integer"},
		{urlEncoded, "n=1&tags=a,c", "body.tags[1] must be one of"},
		{urlEncoded, "n=1&note=%ff", "must be valid UTF-8"},
		{urlEncoded, "", "body.n is required"},
		{multi, form(n, "file; filename=a.png\r\n\r\n\xff\x00", "meta\r\n\r\n{\"k\": 1}"), ""},
		{multi, form(n, "\"tags[]\"\r\n\r\na", "\"meta[k]\"\r\n\r\n1"), ""},
		{multi, form(n, "\"tags[]\"\r\n\r\nc"), "body.tags[0] must be one of"},
		{multi, form(n, "meta; filename=blob\r\n\r\n{}"), "body.meta.k is required"},
		{multi, form(n, "note; filename=a\r\n\r\ntoo long"), "body.note must have at most"},
		{multi, form(n, "note\r\nContent-Transfer-Encoding: quoted-printable\r\n\r\n=41"), "Content-Transfer-Encoding"},
		{multi, form(n, "file\r\n\r\n"+strings.Repeat("a", 400)), "413"},
		{multi, strings.TrimSuffix(form(n), "--B--\r\n"), "must be a valid multipart form"},
		{"multipart/form-data", form(n), "must be a valid multipart form"},

		// What ordinary clients send.
		{multi + "/=", strings.ReplaceAll(form(n), "--B", "--B/="), ""},
		{multi + "/=", strings.ReplaceAll(form("note\r\n\r\na"), "--B", "--B/="), "body.n is required"},
		{multi + "/=; boundary=B", form(n), "415 [{headers.content-type must be one valid media type"},
		{multi, form(n, "file; filename*=utf-8''b%20(2).png\r\n\r\n\xff"), ""},
		{"image/png; name=a/b.png", "\xff", ""},
		{"application/json; charset=utf8", `{"n": 1, "note": "é"}`, ""},
		{"application/json; charset=US-ASCII", `{"n": 1, "x": "\u00e9 %E9"}`, ""},
		{"application/json; charset=US-ASCII", `{"n": 1, "note": "é"}`, "415 [{headers.content-type must have the"},
		{"application/json; charset=utf-16", `{"n": 1}`, "415"},
		{urlEncoded + "; charset=latin1", "n=1&note=%41", ""},
		{urlEncoded + "; charset=latin1", "n=1&note=%C3%A9", "415"},
		{multi + "; charset=ISO-8859-1", form(n, "file; filename=a.png\r\n\r\n\xff"), ""},
		{multi + "; charset=ISO-8859-1", form(n, "note\r\n\r\né"), "body.note must have the charset UTF-8"},
		{multi, form(n, "note\r\nContent-Type: text/plain; charset=utf-7\r\n\r\na"), "body.note must have the charset"},
	} {
		got := sendToValidate(t, v, "POST", "/", tt.body, "Content-Type", tt.media)
		expectViolations(t, tt.media+" "+tt.body, got, tt.want)
	}

	got := sendToValidate(t, v, "POST", "/", "{}", "Content-Type", "image/png", "Content-Type", "application/json")
	expectViolations(t, "two types", got, "415")
	expectViolations(t, "DELETE", sendToValidate(t, v, "DELETE", "/", ""), "")

	withOpenAPI := mustLoadValidate(t, `{body: {}, openapi: true}`)
	expectViolations(t, "DELETE with openapi", sendToValidate(t, withOpenAPI, "DELETE", "/", ""), "body is required")
}

func TestValidateContentEncoding(t *testing.T) {
	v := mustLoadValidate(t, `body: {required: [n]}`)
	for coding, want := range map[string]string{
		"identity": "", "Identity": "", "UTF-8": "", "identity, gzip": "415 [{headers.content-encoding", "other": "415",
	} {
		header := []string{"Content-Type", "application/json", "Content-Encoding", coding}
		got := sendToValidate(t, v, "POST", "/", `{"n": 1}`, header...)
		expectViolations(t, coding, got, want)
	}
}

func TestValidateOpenAPIDialect(t *testing.T) {
	const pets = `Cat: {allOf: [{$ref: "#/$defs/Pet"}, {properties: {lives: {type: integer}}}]}, Dog: {allOf: [{$ref: "#/$defs/Pet"}, {required: [bark]}]}`
	for schema, bodies := range map[string]map[string]string{
		`{type: string, enum: [a], nullable: true}`: {
			`null`: "", `"a"`: "", `"b"`: "must be one of",
		},
		`{nullable: true, allOf: [{$ref: "#/$defs/s"}], $defs: {s: {type: string}}}`: {
			`null`: "", `1`: "body must be a string",
		},
		`{properties: {a: {type: string}, nullable: {type: string}}}`: {
			`{"a": null}`: "body.a must be a string", `{"nullable": 1}`: "body.nullable must",
		},
		`{$defs: {a: {type: string, allOf: [{$ref: "#/$defs/a"}]}}, $ref: "#/$defs/a"}`: {
			`"a"`: "", `1`: "must be a string",
		},
		`{properties: {next: {$ref: "#"}, n: {type: integer, nullable: true}}}`: {
			`{"next": {"n": null}}`: "", `{"next": {"n": ""}}`: "body.next.n must",
		},
		// readOnly counts wherever it applies to the same value, and nowhere else.
		`{$defs: {base: {required: [id, name]}, id: {readOnly: true}}, properties: {
			new: {allOf: [{$ref: "#/$defs/base"}, {properties: {id: {$ref: "#/$defs/id"}}}]}, old: {$ref: "#/$defs/base"}}}`: {
			`{"new": {"name": 1}}`: "", `{"new": {}}`: "[{body.new.name is required}]",
			`{"old": {"name": 1}}`: "body.old.id is required",
		},
		`{$ref: "#/$defs/Pet", $defs: {Pet: {required: [kind], oneOf: [{$ref: "#/$defs/Cat"}, {$ref: "#/$defs/Dog"}], discriminator: {propertyName: kind, mapping: {dog: Dog}}}, ` + pets + `}}`: {
			`{"kind": "Cat", "bark": 1}`:              "",
			`{"kind": "Cat", "bark": 1, "lives": ""}`: "[{body.lives must be an integer}]",
			`{"kind": "dog"}`:                         "[{body.bark is required}]",
			`{"kind": "Cow"}`:                         "body.kind must be one of",
			`{}`:                                      "body.kind is required",
		},
		`{$ref: "#/$defs/Pet", $defs: {Pet: {required: [kind], discriminator: {propertyName: kind, mapping: {pet: Pet, cat: Cat, dog: Dog}}}, ` + pets + `}}`: {
			`{"kind": "pet"}`: "", `{"kind": "cow"}`: "", `{"kind": "dog"}`: "[{body.bark is required}]",
			`{"kind": "cat", "lives": 9}`: "",
		},
		`{$ref: "#/$defs/Pet", $defs: {Pet: {required: [kind], oneOf: [{$ref: "#/$defs/Cat"}, {$ref: "#/$defs/Dog"}]}, ` + pets + `}}`: {
			`{"kind": 1}`: "", `{"kind": 1, "lives": ""}`: "must match one of",
			`{"kind": 1, "bark": 1}`: "must match only one of",
		},
		`{discriminator: {propertyName: t}, oneOf: [{properties: {t: {const: a}, n: {type: integer}}}, {properties: {t: {enum: [b]}}}, {type: string}]}`: {
			`{"t": "a", "n": 1}`: "", `{"t": "b", "n": ""}`: "", `"text"`: "",
			`{"t": "a", "n": ""}`: "body.n must be an integer", `{"t": "c"}`: "400",
		},
		`{pattern: '^(?=.*\d)[\u0020-\u007e]{3,2048}$'}`: {
			`"ab1"`: "", `"abc"`: "must match the pattern", `"ab1\n"`: "must match the pattern",
		},
		`{pattern: '^\p{L}\s$'}`:          {`"ü\u00a0"`: "", `"1 "`: "must match the pattern"},
		`{not: {pattern: '^(a+)+(?=b)'}}`: {`"` + strings.Repeat("a", 64) + `"`: "takes too many steps"},
		`{properties: {e: {format: email}, ip: {format: ipv4}, u: {format: uri}}}`: {
			`{"u": "https://a.example/b%20c"}`: "", `{"u": "https://a.example/b c"}`: "format uri",
			`{"e": "a@b.example", "ip": "192.0.2.1"}`: "", `{"e": "@b.example"}`: "format email",
			`{"ip": "+1.2.3.4"}`: "format ipv4",
		},
	} {
		v := mustLoadValidate(t, "{openapi: true, body: "+schema+"}")
		for body, want := range bodies {
			got := sendToValidate(t, v, "POST", "/", body, "Content-Type", "application/json")
			expectViolations(t, schema+" "+body, got, want)
		}
	}

	plain := mustLoadValidate(
		t, `body: {required: [id], properties: {id: {readOnly: true}, a: {type: string, nullable: true}}}`,
	)
	got := sendToValidate(t, plain, "POST", "/", `{"a": null}`, "Content-Type", "application/json")
	expectViolations(t, "without the option", got, "[{body.a must be a string} {body.id is required}]")
}

func TestValidateInvalidOptions(t *testing.T) {
	for options, want := range map[string]string{
		`body: {pattern: "(?=a)"}`:                                         "ECMAScript patterns need openapi: true",
		`{openapi: true, body: {properties: {a: {pattern: "("}}}}`:         "body.properties.a.pattern must be a regular expression",
		`{openapi: true, body: {discriminator: {}}}`:                       "body has a discriminator without propertyName",
		`{openapi: true, body: {$ref: "#a", $defs: {a: {$anchor: a}}}}`:    "must be a JSON pointer",
		`content: {text/csv: {type: string}}`:                              `content["text/csv"] must be true`,
		`content: {json: true}`:                                            "content.json must be a media type",
		`content: {text/json: body}`:                                       "refers to body, which is not set",
		`{query: {}, styles: {ids: {}}}`:                                   "styles.ids must begin with query",
		`{query: {}, styles: {query.ids: {}}}`:                             `styles["query.ids"] names no property of query`,
		`{query: {properties: {a: {}}}, styles: {query.a: {style: from}}}`: "did you mean form?",
		`{query: {properties: {a: {}}}, styles: {query.a: {stile: form}}}`: `styles["query.a"] must be an object with style`,
	} {
		if _, _, err := loadValidate(options); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", options, err, want)
		}
	}
}

func TestValidateLint(t *testing.T) {
	for options, want := range map[string]string{
		`body: {nullable: true}`:                   "ignores body.nullable: add \"null\" to type instead, or set openapi: true",
		`body: {discriminator: {propertyName: a}}`: "it needs openapi: true",
		`{openapi: true, body: {nullable: true}}`:  "",
		`headers: {required: [tenant_id]}`:         "expected_underscore_headers tenant_id",
		//nolint:misspell // on purpose
		`content: {text/json: {maxLenght: 1}}`:                             "did you mean maxLength?",
		`path: {properties: {n: {maximum: 9}}}`:                            "is a string unless",
		`query: {properties: {n: {type: integer, oneOf: [{maximum: 9}]}}}`: "",
	} {
		v := mustLoadValidate(t, options)
		v.MaxBody = 0 // steps are linted before they get their defaults
		expectViolations(t, options, strings.Join(v.Lint(policy.LintContext{}), "\n"), want)
	}
}

func TestValidateTraits(t *testing.T) {
	for _, option := range []string{"max_body: 1", "path: {}", "cookies: {}"} {
		_, traits, err := loadValidate("{body: {}, " + option + "}")
		if err != nil {
			t.Errorf("loading the option %s: %v", option, err)
			continue
		}

		if traits.CacheSafe == (option == "cookies: {}") {
			t.Errorf("%s: CacheSafe = %t, want %t", option, traits.CacheSafe, !traits.CacheSafe)
		}
	}
}

func TestValidateCaddyfile(t *testing.T) {
	var v validate.Validate
	err := v.UnmarshalCaddyfile(caddyfile.NewTestDispenser(
		"dgate_validate {\nopenapi\ncookies `{\"required\":[\"a\"]}`\ncontent image/*\n" +
			"content text/json body\nstyles `{\"query.a\": {\"explode\": false}}`\n}",
	))
	got, _ := json.Marshal(&v)
	want := `{"content":{"image/*":true,"text/json":"body"},"cookies":{"required":["a"]},"styles":{"query.a":{"explode":false}},"openapi":true}`
	if diff := cmp.Diff(want, string(got)); diff != "" || err != nil {
		t.Errorf("%v (-want +got):\n%s", err, diff)
	}
}
