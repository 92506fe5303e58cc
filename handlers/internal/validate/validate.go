// Package validate implements the policy validate: JSON Schemas for requests.
//
// The files are:
//
//   - validate.go: the options, the default size limit of bodies, and the response to an invalid request
//   - lint.go: warnings about schemas. walk.go: visiting their subschemas
//   - part.go: compiling the schema of one part of a request, and wording its violations
//   - body.go: accepted media types, JSON bodies, and duplicate members
//   - parsers.go: how many large bodies are parsed at once
//   - form.go: queries, and URL-encoded and multipart forms
//   - headers.go: headers, cookies and path parameters
//   - decode.go: converting fields from strings to numbers, lists and objects. shape.go: which type a schema expects
//   - styles.go: the option styles, with the allowed and default styles of each part
//   - openapi.go: OpenAPI's nullable and readOnly. discriminator.go: its discriminator
package validate

import (
	"cmp"
	"encoding/json"
	"errors"
	"net/http"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/caddyconfig/caddyfile"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/options"
	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
	"github.com/dgate-io/caddy-dgate/handlers/internal/sitedefect"
	"github.com/dgate-io/caddy-dgate/handlers/policy"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

func init() { caddy.RegisterModule(new(Validate)) }

// Validate checks requests against JSON Schemas. Invalid requests get 400 with application/problem+json (RFC 9457)
// that lists the errors.
type Validate struct {
	// Schema of a JSON body. Other media types get 415, unless `content` lists them. Requests other than GET, HEAD,
	// OPTIONS and DELETE must have a body.
	Body json.RawMessage `json:"body,omitempty"`

	// Accepted media types, such as `multipart/form-data` or `image/*`. Each maps to a schema (for JSON and forms), to
	// `body` to reuse the schema of the `body` option, or to `true` to pass the body unchecked. Default: only JSON.
	Content map[string]json.RawMessage `json:"content,omitempty"`

	// Let requests without a body pass as well. Default: false.
	OptionalBody bool `json:"optional_body,omitempty"`

	// Schema of the query, an object. Values become numbers, booleans or lists as the schema says; a repeated
	// parameter is a list.
	Query json.RawMessage `json:"query,omitempty"`

	// Schema of the headers, an object whose property names are case-insensitive. Values are converted as for `query`.
	Headers json.RawMessage `json:"headers,omitempty"`

	// Schema of the cookies, an object. Values are converted as for `query`.
	Cookies json.RawMessage `json:"cookies,omitempty"`

	// Schema of the route's path parameters, an object. Values are converted as for `query`. Only for resources.
	Path json.RawMessage `json:"path,omitempty"`

	// How lists and objects are serialized, by field, such as `{"query.ids": {"explode": false}}`. Each has `style` and
	// `explode` as in OpenAPI, `allow_empty` and `allow_reserved`. Default: a list repeats its name.
	Styles map[string]json.RawMessage `json:"styles,omitempty"`

	// Read the schemas as OpenAPI does: with `nullable`, `readOnly`, `discriminator` and ECMAScript patterns. DELETE
	// requests then need a body, too. Default: false.
	OpenAPI bool `json:"openapi,omitempty"`

	// Maximum size of a body that is checked; larger requests get 413. Default: 1 MiB.
	MaxBody policy.Size `json:"max_body,omitempty"`

	env                                 *policy.Env
	body, query, headers, cookies, path *partSchema
	bodySchemas                         map[string]*partSchema // by lowercase media range; nil accepts a body unread
}

// defaultMaxBody is how much of a request is held in memory to be compared with a schema.
const defaultMaxBody = 1 << 20

// Spec describes the policy validate.
func Spec() policy.Spec {
	return policy.Spec{
		Name: "validate", Example: "validate: { query: { properties: { page: { type: integer } } } }",
		New: func(env *policy.Env) policy.Handler { return &Validate{env: env} },
		Traits: policy.Traits{
			Phase: policy.PhaseValidation, Guard: policy.NoGuard, KeepsRequest: true, Rehearsal: policy.Run,
		},
	}
}

// CaddyModule implements [caddy.Module].
func (*Validate) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.dgate_validate", New: func() caddy.Module { return new(Validate) }}
}

// Provision implements [caddy.Provisioner]. It compiles the schemas, and reports all their errors together.
func (v *Validate) Provision(ctx caddy.Context) error {
	if _, err := sitedefect.Check(ctx, v.env, v); err != nil {
		return err
	}

	v.env.LogWarnings(ctx, v)

	if len(v.Body)+len(v.Query)+len(v.Headers)+len(v.Cookies)+len(v.Path)+len(v.Content) == 0 {
		return errors.New("body, query or headers is required, a JSON Schema; or cookies, path or content")
	}
	if v.Path != nil && (v.env == nil || v.env.Site) {
		return errors.New("path needs the parameters of a route; on a site, use the matcher path_regexp")
	}
	if v.MaxBody < 0 {
		return errors.New("max_body must not be negative")
	}
	if v.MaxBody == 0 {
		v.MaxBody = defaultMaxBody
	}

	// The option and the part of the request that it describes have the same name.
	var bodyErr, queryErr, headersErr, cookiesErr, pathErr, contentErr error
	v.body, bodyErr = newPartSchema("body", "body", v.Body, v.OpenAPI)
	v.query, queryErr = newPartSchema("query", "query", v.Query, v.OpenAPI)
	v.headers, headersErr = newPartSchema("headers", "headers", v.Headers, v.OpenAPI)
	v.cookies, cookiesErr = newPartSchema("cookies", "cookies", v.Cookies, v.OpenAPI)
	v.path, pathErr = newPartSchema("path", "path", v.Path, v.OpenAPI)
	if bodyErr == nil { // the "content" option may refer to the schema of the "body" option
		contentErr = v.provisionContent()
	}

	if err := errors.Join(bodyErr, queryErr, headersErr, cookiesErr, pathErr, contentErr); err != nil {
		return err
	}
	v.releaseUnusedShapes()
	return v.provisionStyles()
}

// ServeHTTP implements [caddyhttp.MiddlewareHandler]. It checks each part of the request that has a schema, and
// responds with all violations if there are any.
func (v *Validate) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	var violations []violation
	status := http.StatusBadRequest
	if v.path != nil {
		violations = v.path.checkFields(v.path.pathParamsOf(r))
	}
	if v.query != nil {
		violations = append(violations, v.query.checkURLEncoded(r.URL.RawQuery, "query")...)
	}
	if v.headers != nil {
		request.StateOf(r).MarkUncacheable() // the outcome depends on more than the URL, so caches must not share it
		violations = append(violations, v.headers.checkFields(v.headers.headersOf(r))...)
	}
	if v.cookies != nil {
		request.StateOf(r).MarkUncacheable()
		violations = append(violations, v.cookies.checkFields(cookiesOf(r))...)
	}

	if v.body != nil || len(v.bodySchemas) > 0 {
		bodyStatus, bodyViolations, err := v.checkBody(r)
		if err != nil {
			return err
		}
		status = cmp.Or(bodyStatus, status)
		violations = append(violations, bodyViolations...)
	}

	if violations == nil {
		return next.ServeHTTP(w, r)
	}
	return reject(w, r, status, violations)
}

// reject responds with the violations as application/problem+json, and records the first as the reason.
func reject(w http.ResponseWriter, r *http.Request, status int, violations []violation) error {
	reqState := request.StateOf(r)
	reqState.Reason = violations[0].Field + " " + violations[0].Problem
	if reqState.Chain.FormatsErrors(r) { // another step, such as llm, has its own format for errors
		return policy.Reject(status, "%s", reqState.Reason)
	}

	problem := request.Problem{
		Status: status, Title: "the request is not valid", Message: reqState.Reason, Errors: violations,
	}
	problem.Write(w, r)
	return nil
}

// AdjustTraits implements [policy.TraitsAdjuster].
func (v *Validate) AdjustTraits(t *policy.Traits) {
	t.CacheSafe = v.Headers == nil && v.Cookies == nil
}

// UnmarshalCaddyfile sets up the handler from Caddyfile tokens. Syntax:
//
//	dgate_validate [<matcher>] {
//	    body     <schema>
//	    query    <schema>
//	    headers  <schema>
//	    cookies  <schema>
//	    content  <media type> [<schema>|body]
//	    styles   <JSON>
//	    max_body <size>
//	    optional_body
//	    openapi
//	}
//
// Schemas are JSON, between backquotes for instance.
func (v *Validate) UnmarshalCaddyfile(d *caddyfile.Dispenser) error {
	return options.Block(d, map[string]func() error{
		"body":          options.JSON(d, &v.Body),
		"query":         options.JSON(d, &v.Query),
		"headers":       options.JSON(d, &v.Headers),
		"max_body":      options.Size(d, &v.MaxBody),
		"optional_body": options.Flag(&v.OptionalBody),
		"cookies":       options.JSON(d, &v.Cookies),
		"openapi":       options.Flag(&v.OpenAPI),
		"content":       func() error { return v.readContentOption(d) },
		"styles":        func() error { return v.readStylesOption(d) },
	}, "content") // the only option that may be repeated
}

// readStylesOption reads the argument of the Caddyfile option "styles".
func (v *Validate) readStylesOption(d *caddyfile.Dispenser) error {
	var data json.RawMessage
	if err := options.JSON(d, &data)(); err != nil {
		return err
	}
	if json.Unmarshal(data, &v.Styles) != nil {
		return d.Err("styles must be a JSON object")
	}
	return nil
}

// readContentOption reads one Caddyfile line of the "content" option: a media type and an optional schema. Without a
// schema, the body passes unread.
func (v *Validate) readContentOption(d *caddyfile.Dispenser) error {
	if !d.NextArg() {
		return d.ArgErr()
	}

	media := d.Val()
	schema := json.RawMessage("true")
	if d.NextArg() {
		schema = json.RawMessage(d.Val())
		if d.Val() == "body" {
			schema = json.RawMessage(sameAsBody)
		}
	}

	if !json.Valid(schema) {
		return d.Errf("%q is not JSON; write it between backquotes", schema)
	}
	if v.Content[media] != nil {
		return d.Errf("content %s is given twice", media)
	}

	if v.Content == nil {
		v.Content = map[string]json.RawMessage{}
	}
	v.Content[media] = schema
	return nil
}

var (
	_ policy.TraitsAdjuster           = (*Validate)(nil)
	_ policy.Linter                   = (*Validate)(nil)
	_ lint.Linter[policy.LintContext] = (*Validate)(nil)
)
