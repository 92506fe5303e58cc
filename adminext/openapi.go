package adminext

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/schemas"
)

// object is a JSON object in an OpenAPI document.
type object = map[string]any

// operation describes an endpoint.
type operation struct {
	id, summary string
	parameters  string // space-separated names; capitalized ones are headers, the rest are query parameters
	request     object // a Request Body Object, or nil
	responses   responses
}

// responses maps each HTTP status to its OpenAPI "content" object, or to nil if the response has no body.
type responses map[int]object

// parameters holds the type and description of each query parameter and request header. Header names are capitalized.
var parameters = map[string]struct{ typ, help string }{
	"acceptUntested": {"string", "Comma-separated changes that a rehearsal need not exercise, as KIND/NAME."},
	"after":          {"string", "Continue after the document with this id."},
	"author":         {"string", "Only changes by this author."},
	"await":          {"string", "A changed service or secret that a canary must try, as KIND/NAMESPACE/NAME."},
	"awaitUrl":       {"string", "A URL that a canary must try, as service/NAMESPACE/NAME:POSITION, counted from 0."},
	"before":         {"integer", "Only transactions before this index."},
	"canary":         {"string", "Ascending percentages of the traffic, such as 5,25,90."},
	"canaryBy":       {"string", "What a canary assigns to its share: address (default) or request."},
	"collection":     {"string", "Name of the collection."},
	"consistency":    {"string", "local (default), or strong to reflect all committed changes."},
	"consumer":       {"string", "Only this consumer."},
	"credentials":    {"string", "restore brings back what was revoked, and keep does not. A revert may require one."},
	"dryRun":         {"boolean", "Only report the changes."},
	"errors":         {"boolean", "Only errors."},
	"expect":         {"string", "A response that does not count against a canary, such as route/shop/cart:401."},
	"expiresAt":      {"string", "Expiry of the document: a date, or an RFC 3339 time."},
	"force":          {"boolean", "Remove the member even if that leaves no quorum."},
	"format":         {"string", "json (default) or csv."},
	"id":             {"string", "ID of the candidate, or of the failed request."},
	"hold":           {"string", "Abort a canary with a token after this duration, unless it has been adjusted."},
	"testFailed":     {"boolean", "Record in the history that the canary has failed a test."},
	"tokenHash":      {"string", "SHA-256, in hex, of a token with which requests get the canary. Empty removes it."},
	"index":          {"integer", "Wait until the node has applied this X-DGate-Index."},
	"key":            {"string", "Only the key with this name."},
	"kind":           {"string", "Only resources of this kind."},
	"limit":          {"integer", "Maximum number of results."},
	"max4xx":         {"string", "Percentage points by which a canary may raise 4xx, and redirects. Default: 5."},
	"maxErrors":      {"string", "Percentage points by which a canary may raise the error rate. Default: 1."},
	"ignore":         {"string", "A warning to accept, as WARNING or WARNING:KIND/NAMESPACE/NAME. May be repeated."},
	"maxLatency":     {"string", "Duration that a canary may add to the median and the p95. Default: 200ms."},
	"maxUndecided":   {"string", "Percentage of requests that a rehearsal may leave undecided."},
	"minRequests":    {"integer", "Number of requests that each stage of a canary needs."},
	"module":         {"string", "Only this module."},
	"name":           {"string", "Only resources with this name."},
	"namespace":      {"string", "Name of the namespace. Most lists take * for all."},
	"offset":         {"integer", "Number of documents to skip. Ignored if after is set."},
	"by":             {"string", "plan lists a row of usage for each plan."},
	"partial":        {"boolean", "Report usage even if it lacks counts, such as those of a node that is down."},
	"period":         {"string", "current (default), previous, or a month such as 2026-12."},
	"prefix":         {"string", "Only documents whose id begins with this."},
	"references":     {"boolean", "Add to each resource the list references: what it refers to, as kind/name."},
	"rehearse":       {"string", "Duration of a rehearsal, such as 60s."},
	"route":          {"string", "Only this route. In statistics, (none) selects unmatched requests."},
	"service":        {"string", "Only this service."},
	"shared":         {"boolean", "List the budgets that all clients share, instead of each consumer's usage."},
	"since":          {"string", "Start: a duration before now, such as 1h, or an RFC 3339 time."},
	"sort":           {"string", "failures (default) or requests."},
	"status":         {"string", "A status such as 429, or a class such as 5xx."},
	"step":           {"string", "Duration of each stage of a canary, or of each point of a time series, such as 5m."},
	"strict":         {"string", "true rejects a change that has any warning."},
	"until":          {"string", "End, in the format of since."},
	"If-Match":       {"string", "The resource must have one of these ETags."},
	"If-None-Match":  {"string", "ETags that the resource must not have; * if it must not exist."},
}

func resourceSchema(*call) (*reply, error) {
	data, err := schemas.File()
	return jsonReply(http.StatusOK, json.RawMessage(data)), err
}

// openAPI responds with the OpenAPI description of the admin API. It fails if openapi_operations.go does not describe
// every endpoint.
func openAPI(c *call) (*reply, error) {
	describer := schemaDescriber{schemas.NewSet("#/components/schemas/")}
	if err := describer.DefineStepSchemas(); err != nil {
		return nil, err
	}

	paths, err := describer.describePaths()
	if err != nil {
		return nil, err
	}

	return jsonReply(http.StatusOK, object{
		"openapi": "3.1.0",
		"info":    object{"title": "DGate admin API", "version": c.app.Version()},
		"paths":   paths,
		// The empty alternative is for Caddy's admin endpoint, which needs no credentials.
		"security": []object{{"token": []string{}}, {"basic": []string{}}, {}},
		"components": object{
			"schemas": describer.Definitions,
			"responses": object{
				"Error": object{"description": "Error", "content": jsonContent(describer.OutputSchemaOf(errorBody{}))},
			},
			"headers": object{
				"Index": object{
					"description": "The index that the response reflects.",
					"schema":      describer.OutputSchemaOf(int(0)),
				},
			},
			"securitySchemes": object{
				"token": object{"type": "http", "scheme": "bearer"},
				"basic": object{"type": "http", "scheme": "basic"},
			},
		},
	}), nil
}

// describePaths returns the OpenAPI Paths Object for all endpoints, and adds the referenced schemas to d.
func (d schemaDescriber) describePaths() (map[string]object, error) {
	operations := d.nodeOperations()
	for _, kind := range resource.AllKinds {
		d.addKindOperations(operations, kind)
	}

	paths := map[string]object{}
	for methodAndPath, ep := range allEndpoints() {
		method, path, _ := strings.Cut(methodAndPath, " /"+pathPrefix)
		path = documentedPath(path)
		op, ok := operations[method+" "+cmp.Or(path, "/")]
		if !ok {
			return nil, errorWithStatus(
				http.StatusInternalServerError,
				resource.Internal,
				"%s has no OpenAPI operation",
				methodAndPath,
			)
		}

		fullPath := "/" + pathPrefix + path
		if paths[fullPath] == nil {
			paths[fullPath] = object{}
		}
		paths[fullPath][strings.ToLower(method)] = op.describe(method, path, ep)
	}
	return paths, nil
}

// documentedPath corrects a path of [allEndpoints], which always calls the first parameter {namespace}. A path with
// only one parameter really takes the last field of the kind's key (see keyV1), so /api/v1/route/{namespace} is
// documented as /api/v1/route/{name}.
func documentedPath(path string) string {
	listPath, ok := strings.CutSuffix(path, "/{namespace}")
	if !ok {
		return path
	}
	fields := resource.MustKind(strings.TrimPrefix(listPath, "/api/v1/")).KeyFields()
	return listPath + "/{" + fields[len(fields)-1] + "}"
}

// describe returns the OpenAPI Operation Object for endpoint ep. path is relative to pathPrefix, as in /api/v1/route.
func (op operation) describe(method, path string, ep endpoint) object {
	params := pathParameters(path)
	responseHeaders := object{"X-DGate-Index": object{"$ref": "#/components/headers/Index"}}

	names := op.parameters
	if method == http.MethodGet && !ep.worksWithoutStore {
		names += " consistency index"
	}
	for name := range strings.FieldsSeq(names) {
		in := "query"
		// The only header parameters are If-Match and If-None-Match, whose endpoints respond with an ETag.
		if isCapitalized := name[0] <= 'Z'; isCapitalized {
			in = "header"
			responseHeaders["ETag"] = object{"schema": object{"type": "string"}}
		}
		params = append(params, object{
			"name":        name,
			"in":          in,
			"description": parameters[name].help,
			"schema":      object{"type": parameters[name].typ},
		})
	}

	result := object{
		"operationId": op.id,
		"summary":     op.summary,
		"tags":        []string{operationTag(path)},
		"parameters":  params,
		"responses":   op.responses.describe(responseHeaders),
	}
	if op.request != nil {
		result["requestBody"] = op.request
	}

	switch required := requirements[ep.requiredPermission]; {
	case required.Role == "":
		result["security"] = []object{} // an empty list means that no credentials are needed
	case ep.admitsKeysRole:
		result["description"] = fmt.Sprintf("A token needs the role %s or keys.", required.Role)
	case required.Everywhere:
		result["description"] = fmt.Sprintf("A token needs the role %s in all namespaces.", required.Role)
	default:
		result["description"] = fmt.Sprintf("A token needs the role %s.", required.Role)
	}
	return result
}

// pathParameters returns a Parameter Object for each {name} in path. The result is never nil.
func pathParameters(path string) []object {
	params := []object{}
	for segment := range strings.SplitSeq(path, "/") {
		if name := strings.Trim(segment, "{}"); name != segment {
			params = append(params, object{
				"name": name, "in": "path", "required": true, "schema": object{"type": "string"},
			})
		}
	}
	return params
}

// operationTag returns the tag that groups the operations of a path: its first segment after /api/v1. The root path
// belongs to the console.
func operationTag(path string) string {
	path = cmp.Or(strings.TrimPrefix(path, "/api/v1"), "/console")
	tag, _, _ := strings.Cut(path[1:], "/")
	return tag
}

// describe returns the OpenAPI Responses Object, in which each of rs has the given headers, and any other status is an
// error.
func (rs responses) describe(headers object) object {
	byStatus := object{"default": object{"$ref": "#/components/responses/Error"}}
	for status, content := range rs {
		response := object{"description": http.StatusText(status), "headers": headers}
		if content != nil {
			response["content"] = content
		}
		byStatus[strconv.Itoa(status)] = response
	}
	return byStatus
}
