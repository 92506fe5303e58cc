package openapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi2"
	"github.com/getkin/kin-openapi/openapi2conv"
	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// This file turns a description of any version into kin-openapi's model of version 3. The library gets only an outline
// (a reduced copy) of the parts that describe requests, one operation at a time, because it would reject a whole
// description for an error in a response or an example. Schemas bypass it, because it rounds their numbers to float64.
// In the model, the extension sourceKey stands for them.

const sourceKey = "x-source"

// source is a parameter or a schema as the description has it.
type source struct {
	place            string
	schema           node
	collectionFormat string // Swagger 2.0; the library drops the default, tsv, and that of forms and headers
}

// parameterFields, encodingFields and schemeFields have the fields that the library reads, each with a value of its
// type. otherOperationFields and otherParameterFields list the fields that cause no warning as unknown.
var (
	parameterFields = map[string]any{
		"name":            "",
		"in":              "",
		"required":        false,
		"style":           "",
		"explode":         false,
		"allowEmptyValue": false,
		"allowReserved":   false,
	}
	encodingFields = map[string]any{"contentType": "", "style": "", "explode": false, "allowReserved": false}
	schemeFields   = map[string]any{
		"type": "", "name": "", "in": "", "scheme": "", "bearerFormat": "", "openIdConnectUrl": "",
	}

	otherOperationFields = []string{
		"operationId", "parameters", "requestBody", "security", "servers", "tags", "summary", "description",
		"externalDocs",
		"responses", "callbacks", "deprecated", "consumes", "produces", "schemes",
	}
	otherParameterFields = []string{
		"name", "in", "required", "style", "explode", "allowEmptyValue", "schema", "content", "description",
		"deprecated",
		"example", "examples", "allowReserved", "collectionFormat",
	}
)

// pickFields returns the fields of the object from that are named in fields. It warns about, and leaves out, a field
// whose type differs from that of its sample value in fields.
func (r *reader) pickFields(from node, fields object) object {
	to := object{}
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		switch value := from.object()[name]; {
		case value == nil:
		case reflect.TypeOf(value) == reflect.TypeOf(fields[name]):
			to[name] = value
		default:
			r.warn(
				lint.OpenAPIIgnored, from.member(name).place, fmt.Sprintf("is ignored: it must be a %T", fields[name]),
			)
		}
	}
	return to
}

func (r *reader) warnOfUnknownFields(n node, known []string) {
	for _, name := range slices.Sorted(maps.Keys(n.object())) {
		if !slices.Contains(known, name) && !strings.HasPrefix(name, "x-") {
			r.warn(lint.OpenAPIIgnored, n.member(name).place, "is ignored: it is an unknown field")
		}
	}
}

// addSource stores a source, and returns the extension that stands for it in the model.
func (r *reader) addSource(s source) object {
	r.sources = append(r.sources, s)
	return object{sourceKey: len(r.sources) - 1}
}

// sourceOf returns the source that an extension from [reader.addSource] stands for. ok is false if extensions has none.
func (r *reader) sourceOf(extensions map[string]any) (s source, ok bool) {
	index, ok := extensions[sourceKey].(float64)
	if ok {
		s = r.sources[int(index)]
	}
	return s, ok
}

// readSecurityAndServer returns the model of the security of a description, and for Swagger 2.0 also of its server.
func (r *reader) readSecurityAndServer(root node) (*openapi3.T, error) {
	security, schemes := r.securityOutline(root)
	if r.isSwagger {
		return r.swaggerSecurityAndServer(root, security, schemes)
	}

	outline := object{"security": security, "components": object{"securitySchemes": schemes}}
	doc := new(openapi3.T)
	return doc, json.Unmarshal(encode(outline), doc)
}

// securityOutline returns the security requirements of a description, and the outlines of its schemes by name. Unless
// security is imported, both are empty, and it warns if the description has any.
func (r *reader) securityOutline(root node) (security any, schemes object) {
	schemesNode := root.member("components").member("securitySchemes")
	if r.isSwagger {
		schemesNode = root.member("securityDefinitions")
	}

	schemes = object{}
	if !r.options.ImportSecurity {
		if len(schemesNode.object()) > 0 || len(root.member("security").items()) > 0 {
			r.warn(
				lint.OpenAPISecurity,
				"security",
				"is not imported; pass --security, or use a policy such as jwt or oidc",
			)
		}
		return nil, schemes
	}

	for _, name := range slices.Sorted(maps.Keys(schemesNode.object())) {
		scheme := r.pickFields(r.followReferences(schemesNode.member(name), remoteIsWarning), schemeFields)
		scheme["flow"] = "implicit" // the flow does not matter, but the library needs one
		schemes[name] = scheme
	}
	return root.member("security").value, schemes
}

// swaggerSecurityAndServer converts the server of a Swagger 2.0 description, and the results of
// [reader.securityOutline], to the model.
func (r *reader) swaggerSecurityAndServer(root node, security any, schemes object) (*openapi3.T, error) {
	outline := r.pickFields(root, object{"host": "", "basePath": ""})
	outline["security"] = security
	outline["securityDefinitions"] = schemes
	if strings.Contains(root.member("host").text(), "/") {
		r.warn(lint.OpenAPIServer, "host", "is ignored: it must have no scheme and no path")
		delete(outline, "host")
	}
	// The library would choose HTTPS, even for a server that supports only HTTP.
	listed := stringsIn(root.member("schemes"))
	if slices.Contains(listed, "http") && !slices.Contains(listed, "https") {
		outline["schemes"] = []string{"http"}
	}

	var v2 openapi2.T
	if err := json.Unmarshal(encode(outline), &v2); err != nil {
		return nil, err
	}
	return openapi2conv.ToV3(&v2)
}

// stringsIn returns the strings in a list.
func stringsIn(list node) (values []string) {
	for _, item := range list.items() {
		if text, ok := item.value.(string); ok {
			values = append(values, text)
		}
	}
	return values
}

// operationModel returns the model of an operation, with the parameters of its path.
func (r *reader) operationModel(op, pathParameters node) (*openapi3.Operation, error) {
	r.warnOfUnknownFields(op, otherOperationFields)
	outline := object{"operationId": op.member("operationId").text()}
	if r.options.ImportSecurity {
		outline["security"] = op.member("security").value
	}

	// The operation's own parameters come first, so they override those of its path.
	outline["parameters"] = r.parameterOutlines(op.member("parameters"), pathParameters)
	if r.isSwagger {
		return r.swaggerOperation(op, outline)
	}
	if body := op.member("requestBody"); body.value != nil {
		body = r.followReferences(body, remoteIsWarning)
		if body.value != nil {
			outline["requestBody"] = r.requestBodyOutline(body)
		}
	}

	model := new(openapi3.Operation)
	return model, json.Unmarshal(encode(outline), model)
}

// parameterOutlines returns the outlines of the parameters in lists. Of several with the same location and name, it
// keeps the first.
func (r *reader) parameterOutlines(lists ...node) []object {
	type identity struct{ in, name any }
	seen := map[identity]bool{}

	var parameters []object
	for _, list := range lists {
		if _, ok := list.value.([]any); !ok && list.value != nil {
			r.warn(lint.OpenAPIIgnored, list.place, "is ignored: it must be a list")
		}
		for _, n := range list.items() {
			parameter := r.parameterOutline(r.followReferences(n, remoteIsWarning))
			if parameter == nil {
				continue
			}

			id := identity{in: parameter["in"], name: parameter["name"]}
			if id.in == "header" {
				id.name = strings.ToLower(fmt.Sprint(id.name))
			}
			if !seen[id] {
				parameters = append(parameters, parameter)
				seen[id] = true
			}
		}
	}
	return parameters
}

// swaggerOperation converts the outline of a Swagger 2.0 operation to the model. If its body cannot be converted, it
// leaves that out.
func (r *reader) swaggerOperation(op node, outline object) (*openapi3.Operation, error) {
	if op.member("requestBody").value != nil {
		r.warn(
			lint.OpenAPIIgnored,
			op.member("requestBody").place,
			"is ignored: Swagger 2.0 has a parameter with in: body instead",
		)
	}

	var v2 openapi2.Operation
	if err := json.Unmarshal(encode(outline), &v2); err != nil {
		return nil, err
	}

	v2.Consumes = stringsIn(op.member("consumes"))
	model, err := openapi2conv.ToV3Operation(new(openapi3.Components), nil, &v2, r.defaultMediaTypes)
	if err != nil {
		r.warn(lint.OpenAPIUnchecked, op.place, "has a body that is not checked: "+err.Error())
		v2.Parameters = slices.DeleteFunc(v2.Parameters, func(p *openapi2.Parameter) bool {
			return p.In == "body" || p.In == "formData"
		})
		return openapi2conv.ToV3Operation(new(openapi3.Components), nil, &v2, r.defaultMediaTypes)
	}
	return model, nil
}

// parameterOutline returns the outline of a parameter: the fields that the library needs, with the extension sourceKey
// in place of its schema. It returns nil for a parameter that cannot be checked.
func (r *reader) parameterOutline(n node) object {
	if n.value == nil {
		return nil
	}
	outline := r.pickFields(n, parameterFields)
	if problem := r.whyUncheckable(n); problem != "" {
		r.warn(lint.OpenAPIUnchecked, n.place, problem)
		return nil
	}

	src := source{place: n.place, schema: n.member("schema")}
	switch {
	case r.isSwagger && outline["in"] == "body":
		outline["schema"] = r.addSource(src)
	case r.isSwagger && src.schema.value == nil: // the parameter is its own schema
		keywords := maps.Clone(n.object())
		maps.DeleteFunc(keywords, func(name string, _ any) bool { return slices.Contains(otherParameterFields, name) })
		src.schema = node{value: keywords, file: n.file, place: n.place}
		src.collectionFormat = cmp.Or(n.member("collectionFormat").text(), "csv")
	case !r.isSwagger:
		r.warnOfUnknownFields(n, otherParameterFields)
		if content := n.member("content"); src.schema.value == nil && content.value != nil {
			outline["content"] = r.contentOutline(content)
		}
	}
	maps.Copy(outline, r.addSource(src))
	return outline
}

// whyUncheckable returns the warning for a parameter that lacks a valid location or a name, or else "".
func (r *reader) whyUncheckable(parameter node) string {
	locations := []string{"query", "header", "path", "cookie"}
	if r.isSwagger {
		locations = []string{"query", "header", "path", "body", "formData"}
	}

	in := parameter.member("in").text()
	if !slices.Contains(locations, in) {
		return "is not checked: its field in is invalid" + resource.SuggestionSuffix(in, "the locations are", locations)
	}
	if parameter.member("name").text() == "" && in != "body" {
		return "is not checked: it has no name"
	}
	return ""
}

func (r *reader) requestBodyOutline(n node) object {
	body := r.pickFields(n, object{"required": false})
	if content := n.member("content"); content.object() == nil {
		r.addError(n.place, "has no content")
	} else {
		body["content"] = r.contentOutline(content)
	}
	return body
}

func (r *reader) contentOutline(n node) object {
	content := object{}
	for _, name := range slices.Sorted(maps.Keys(n.object())) {
		media := n.member(name)
		encoding := object{}
		for _, field := range slices.Sorted(maps.Keys(media.member("encoding").object())) {
			encoding[field] = r.pickFields(media.member("encoding").member(field), encodingFields)
		}
		r.warnOfUnknownFields(media, []string{"schema", "encoding", "example", "examples"})
		content[name] = object{
			"schema": r.addSource(source{place: media.place, schema: media.member("schema")}), "encoding": encoding,
		}
	}
	return content
}
