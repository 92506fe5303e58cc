package adminext

import (
	"cmp"
	"encoding/json"
	"net/http"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
)

// object is a part of an OpenAPI description.
type object = map[string]any

// operation describes an endpoint.
type operation struct {
	id, summary string
	parameters  string // space-separated names; capitalized ones are headers, the rest are query parameters
	request     object // a Request Body Object, or nil
	responses   responses
}

// responses maps statuses to the content by media type, or to nil if there is no body.
type responses map[int]object

// parameterTypes has the parameters that are not strings.
var parameterTypes = map[string]string{
	"before": "integer", "index": "integer", "limit": "integer", "minRequests": "integer", "offset": "integer",
	"dryRun": "boolean", "errors": "boolean", "force": "boolean", "strict": "boolean",
}

func resourceSchema(*call) (*reply, error) {
	data, err := schemas.File()
	return jsonReply(http.StatusOK, json.RawMessage(data)), err
}

// openAPI describes all endpoints, and fails if one has no operation.
func openAPI(c *call) (*reply, error) {
	d := describer{schemas.NewSet("#/components/schemas/")}
	if err := d.DefineSteps(); err != nil {
		return nil, err
	}
	operations, paths := d.nodeOperations(), map[string]object{}
	for _, kind := range resource.All {
		d.addKind(operations, kind)
	}
	for name, e := range endpoints() {
		method, path, _ := strings.Cut(name, " /"+prefix)
		// If only one segment follows the kind, it holds the last field of the key, not the namespace. See keyV1.
		if list, ok := strings.CutSuffix(path, "/{namespace}"); ok {
			fields := resource.MustKind(strings.TrimPrefix(list, "/api/v1/")).KeyFields()
			path = list + "/{" + fields[len(fields)-1] + "}"
		}
		op, ok := operations[method+" "+cmp.Or(path, "/")]
		if !ok {
			return nil, refuse(http.StatusInternalServerError, resource.Internal, "%s has no OpenAPI operation", name)
		}
		full := "/" + prefix + path
		if paths[full] == nil {
			paths[full] = object{}
		}
		paths[full][strings.ToLower(method)] = op.describe(method, path, e)
	}
	return jsonReply(http.StatusOK, object{
		"openapi":  "3.1.0",
		"info":     object{"title": "DGate admin API", "version": c.app.Version()},
		"paths":    paths,
		"security": []object{{"token": []string{}}, {"basic": []string{}}, {}}, // Caddy's admin endpoint needs no credentials
		"components": object{
			"schemas":         d.Named,
			"responses":       object{"Error": object{"description": "Error", "content": inJSON(d.Output(errorBody{}))}},
			"headers":         object{"Index": object{"description": "The index that the response reflects.", "schema": d.Output(0)}},
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}, "basic": object{"type": "http", "scheme": "basic"}},
		},
	}), nil
}

// describe returns the Operation Object.
func (op operation) describe(method, path string, e endpoint) object {
	params := []object{}
	for segment := range strings.SplitSeq(path, "/") {
		if name := strings.Trim(segment, "{}"); name != segment {
			params = append(params, object{"name": name, "in": "path", "required": true, "schema": object{"type": "string"}})
		}
	}
	if method == http.MethodGet && !e.alive {
		op.parameters += " consistency index"
	}
	headers := object{"X-DGate-Index": object{"$ref": "#/components/headers/Index"}}
	for name := range strings.FieldsSeq(op.parameters) {
		in := "query"
		if name[0] <= 'Z' {
			in, headers["ETag"] = "header", object{"schema": object{"type": "string"}}
		}
		params = append(params, object{"name": name, "in": in, "schema": object{"type": cmp.Or(parameterTypes[name], "string")}})
	}
	all := object{"default": object{"$ref": "#/components/responses/Error"}}
	for status, content := range op.responses {
		response := object{"description": http.StatusText(status), "headers": headers}
		if all[strconv.Itoa(status)] = response; content != nil {
			response["content"] = content
		}
	}
	tag, _, _ := strings.Cut(cmp.Or(strings.TrimPrefix(path, "/api/v1"), "/console")[1:], "/")
	result := object{"operationId": op.id, "summary": op.summary, "tags": []string{tag}, "parameters": params, "responses": all}
	if op.request != nil {
		result["requestBody"] = op.request
	}
	if e.need == free {
		result["security"] = []object{}
	}
	return result
}
