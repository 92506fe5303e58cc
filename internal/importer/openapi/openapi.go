// Package openapi converts an API description to services and routes. It reads Swagger 2.0, OpenAPI 3.0 and 3.1. The
// routes check requests with the validate policy, and optionally authenticate them. The package uses no network.
//
// Routes and services:
//
//   - openapi.go: [Read], which checks the version and makes a route for each operation
//   - source.go: following references, also into other files; model.go: preparing the description for kin-openapi
//   - servers.go: which server an operation uses, and its service and base path
//   - paths.go: path templates as patterns, and unique names
//   - variants.go: operations that differ only by a query
//
// Who may use a route:
//
//   - security.go: the key-auth and jwt steps of --security, and 501 for a requirement that no policy can express
//   - extensions.go: whether an operation counts as open, and x-kong extensions that may be guards
//   - secured.go: noticing that a repeated import has lost --security
//   - deny.go: adapting routes to a namespace with denyByDefault
//
// The options of validate:
//
//   - options.go: parameters and their styles; body.go: request bodies and forms
//   - uploads.go: files that a description calls URIs
//   - schema.go: converting schemas and their references; keywords.go: single keywords and formats
//   - discriminator.go: discriminators and subtypes; inspect.go: questions about converted schemas
//   - assemble.go: cutting off schemas that are too large or deep for a route
//
// steps.go reads the steps of a route. internal/cli/importexport has the command.
package openapi

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/getkin/kin-openapi/openapi3"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// Options control an import.
type Options struct {
	// Namespace is that of the service and the routes.
	Namespace string
	// Name is the name of the main file in its directory, which other files can refer to.
	Name string
	// Load returns a referenced file as JSON. The path has slashes, and is relative to the directory of the main file.
	Load func(path string) (json.RawMessage, error)
	// Service is an existing service for all routes. Default: one for each server.
	Service string
	// ImportSecurity turns security requirements into authentication steps.
	ImportSecurity bool
	// Issuer and Audience are the options of jwt steps. Without Issuer, only openIdConnect schemes have one.
	Issuer, Audience string
}

// Result is the result of an import.
type Result struct {
	// Service leads to the first server. It has no URLs if the description names no host.
	Service *resource.Service
	// OtherServices lead to the other hosts that paths and operations have.
	OtherServices []*resource.Service
	// Routes have one method each, and are in the order of their paths.
	Routes []*resource.Route
	// Warnings say what is not checked or not imported.
	Warnings []Warning
	// IsIncomplete is true if an operation has no route or one that responds 501, or if an extension is not converted.
	IsIncomplete bool

	enforcesSecurity bool                     // Options.ImportSecurity
	openToEveryone   map[*resource.Route]bool // those that admit everyone on purpose
	hasRequirements  map[*resource.Route]bool // those with security requirements
}

// Warning is about one place of a description.
type Warning struct {
	Rule           lint.Rule
	Place, Problem string
	// Resource is the stored route or service that the warning is about, if there is one.
	Resource resource.Key
}

// Finding returns the warning with a prefix, such as the name of the file.
func (w Warning) Finding(prefix string) lint.Finding {
	return w.Rule.At(w.Resource, "", "%s%s %s", prefix, w.Place, w.Problem)
}

// methods are those that a path can have, in the order in which routes are made.
var methods = []string{"get", "head", "post", "put", "patch", "delete", "options", "trace", "query"}

// otherPathFields are the other fields of a path.
var otherPathFields = []string{"$ref", "summary", "description", "servers", "parameters"}

// reader holds the state of one call of [Read].
type reader struct {
	options           Options
	isSwagger         bool     // version 2.0
	isVersion31       bool     // or later, where keywords beside $ref count
	defaultMediaTypes []string // the default media types of Swagger 2.0
	doc               *openapi3.T
	files             map[string]file
	sources           []source
	schemas           schemas

	origin, basePath     string // of the description's own server
	serviceNamesByOrigin map[string]string
	serviceNames         nameSet

	result        *Result
	drafts        []routeDraft
	routeNames    nameSet
	routesByClaim map[string]*resource.Route // by the token of a claim: the requests that a pattern matches
	reported      map[Warning]bool
	errs          []error
}

// Read converts a description, given as JSON, to services and routes. It reports all errors that it finds together.
func Read(data json.RawMessage, options Options) (*Result, error) {
	value, _ := decode(data) // invalid JSON gives nil, which is rejected below
	root := node{value: value}
	if root.object() == nil {
		return nil, errors.New("not an OpenAPI document: expected an object")
	}

	r := newReader(value, options)
	if err := r.readVersion(root); err != nil {
		return nil, err
	}

	var err error
	if r.doc, err = r.readSecurityAndServer(root); err != nil {
		return nil, fmt.Errorf("security is invalid: %w", err)
	}

	r.indexSchemas(root)
	r.addMainService(root)

	r.readPaths(root)
	r.separateQueryVariants()
	for _, draft := range r.drafts {
		r.addOrMergeRoute(draft.place, draft.Route)
	}
	return r.result, errors.Join(r.errs...)
}

// newReader returns a reader for the description whose main file has the decoded content root.
func newReader(root any, options Options) *reader {
	return &reader{
		options: options,
		files:   map[string]file{"": {root: root}}, // "" is the main file
		result: &Result{
			enforcesSecurity: options.ImportSecurity,
			openToEveryone:   map[*resource.Route]bool{},
			hasRequirements:  map[*resource.Route]bool{},
		},
		serviceNamesByOrigin: map[string]string{},
		serviceNames:         nameSet{},
		routeNames:           nameSet{},
		routesByClaim:        map[string]*resource.Route{},
		reported:             map[Warning]bool{},
	}
}

// readVersion notes which version of OpenAPI or Swagger a description has. It fails if that is not supported.
func (r *reader) readVersion(root node) error {
	switch version := fmt.Sprint(root.member("openapi").value); {
	case strings.HasPrefix(version, "3."):
		r.isVersion31 = !strings.HasPrefix(version, "3.0")
	case slices.Contains([]string{"2.0", "2"}, fmt.Sprint(root.member("swagger").value)):
		r.isSwagger = true
		r.defaultMediaTypes = stringsIn(root.member("consumes"))
		if r.defaultMediaTypes == nil {
			r.defaultMediaTypes = []string{"application/json"}
		}
	default:
		return errors.New(`not an OpenAPI document: it needs openapi: 3.0.x or 3.1.x, or swagger: "2.0"`)
	}
	return nil
}

// readPaths adds a route to r.drafts for each operation of a description.
func (r *reader) readPaths(root node) {
	paths := root.member("paths")
	if paths.member("$ref").value != nil {
		paths = r.followReferences(paths, remoteIsError)
	}
	if len(paths.object()) == 0 {
		r.addError("paths", "is missing or empty, so there is nothing to import")
	}
	if root.member("x-ms-paths").value != nil {
		r.warnNotImported("x-ms-paths", "is not imported")
	}

	for _, path := range slices.Sorted(maps.Keys(paths.object())) {
		switch {
		case strings.HasPrefix(path, "/"):
			r.readPath(path, paths.member(path))
		case !strings.HasPrefix(path, "x-"):
			r.addError("paths."+path, "must begin with /")
		}
	}
}

// addError records an error that prevents the import, because routes would be missing or unguarded.
func (r *reader) addError(place, problem string) {
	if w := (Warning{Place: place, Problem: problem}); !r.reported[w] {
		r.errs = append(r.errs, fmt.Errorf("%s %s", place, problem))
		r.reported[w] = true
	}
}

// warn records a warning, unless it has been recorded before.
func (r *reader) warn(rule lint.Rule, place, problem string) {
	if w := (Warning{Rule: rule, Place: place, Problem: problem}); !r.reported[w] {
		r.result.Warnings = append(r.result.Warnings, w)
		r.reported[w] = true
	}
}

// readPath makes a route for each operation of a path item.
func (r *reader) readPath(path string, pathNode node) {
	item := r.followReferences(pathNode, remoteIsError) // the same as pathNode, unless that has a $ref
	// Fields beside $ref take precedence.
	field := func(name string) node {
		if own := pathNode.member(name); own.value != nil {
			return own
		}
		return item.member(name)
	}

	r.checkPathFields(item)

	for _, method := range methods {
		if field(method).value == nil {
			continue
		}
		op := r.followReferences(field(method), remoteIsError)
		if op.value == nil {
			continue
		}

		place := pathNode.member(method).place
		model, err := r.operationModel(op, field("parameters"))
		if err != nil {
			r.addError(place, "is invalid: "+err.Error())
			continue
		}

		name := resourceNameOr(model.OperationID, resourceNameOr(method+path, method))
		service, basePath := r.serverOf(op.member("servers"), field("servers"))
		route := &resource.Route{
			Name:      r.routeNames.reserveUnique(name),
			Namespace: r.options.Namespace,
			Service:   service,
			Methods:   []string{strings.ToUpper(method)},
		}
		r.completeRoute(place, basePath+path, route, model, r.readAccess(op, pathNode, item, field(method)))
	}
}

// checkPathFields reports each field of a path item that is not a method, another known field or an extension.
func (r *reader) checkPathFields(item node) {
	for _, name := range slices.Sorted(maps.Keys(item.object())) {
		isKnown := slices.Contains(methods, name) || slices.Contains(otherPathFields, name)
		if !isKnown && !strings.HasPrefix(name, "x-") {
			suggestion := resource.SuggestionSuffix(name, "the methods are", methods)
			r.addError(item.member(name).place, "is not a method"+suggestion)
		}
	}
}

// completeRoute gives the route of an operation its paths, its authentication and its validate step, and adds it to the
// drafts. template is its path in the description.
func (r *reader) completeRoute(place, template string, route *resource.Route, op *openapi3.Operation, access access) {
	var pathParams map[string]bool
	route.Paths, pathParams = r.routePatterns(template, op)
	if err := route.Validate(); err != nil {
		r.warnNotImported(place, "cannot be a route: "+err.Error())
		return
	}

	steps, credentialFields := r.authenticationSteps(place, op)
	r.result.openToEveryone[route] = access.admitsEveryone
	r.result.hasRequirements[route] = access.hasRequirements
	if access.hasKongGuard {
		steps = slices.Insert(steps, 0, object{"caddy": closedByKongDirective})
	}

	if options := r.validateOptions(place, op, pathParams, credentialFields); options != nil {
		steps = append(steps, object{"validate": options})
	}
	if steps != nil {
		route.Use = encode(steps)
	}

	if err := route.Validate(); err != nil { // the schemas can be nested too deeply
		r.warn(lint.OpenAPIUnchecked, place, "is not checked: "+err.Error())
		route.Use = withoutValidateStep(route.Use)
	}

	// A template may have a query and a fragment, as in /items?type=a#x.
	afterPath := template[len(withoutQuery(template)):]
	query, _, _ := strings.Cut(strings.TrimPrefix(afterPath, "?"), "#")
	r.drafts = append(r.drafts, routeDraft{Route: route, place: place, query: query})
}

// addOrMergeRoute adds a route to the result, or merges it into an earlier one that matches the same requests. A route
// has one claim for each of its patterns, and two claims have the same token if they match the same requests. A second
// pattern is only a fallback, and is dropped if another route has it.
func (r *reader) addOrMergeRoute(place string, route *resource.Route) {
	claims := route.Claims()
	if first := r.routesByClaim[claims[0].Token]; first != nil {
		r.mergeCollidingRoutes(place, first, route)
		return
	}

	r.routesByClaim[claims[0].Token] = route
	if len(claims) > 1 && r.routesByClaim[claims[1].Token] != nil {
		route.Paths = route.Paths[:1]
	} else if len(claims) > 1 {
		r.routesByClaim[claims[1].Token] = route
	}
	r.result.Routes = append(r.result.Routes, route)
}

// warnNotImported warns about something that is not imported, and marks the import as incomplete.
func (r *reader) warnNotImported(place, problem string) {
	r.warn(lint.OpenAPIIgnored, place, problem)
	r.result.IsIncomplete = true
}

// mergeCollidingRoutes handles two operations that match the same requests, such as /a/{id} and /a/{name}. Unless they
// collide only through a fallback pattern, only the first route remains. If the steps of the two differ, that route
// gets the guards (the authentication steps) of both, and no validate step.
func (r *reader) mergeCollidingRoutes(place string, first, second *resource.Route) {
	// The two collide only through the fallback pattern of the first, so each keeps just its own pattern.
	if len(first.Paths) > 1 &&
		!resource.ParsePattern(first.Paths[0]).Equivalent(resource.ParsePattern(second.Paths[0])) {
		first.Paths = first.Paths[:1]
		r.routesByClaim[second.Claims()[0].Token] = second
		second.Paths = second.Paths[:1]
		r.result.Routes = append(r.result.Routes, second)
		return
	}

	r.result.openToEveryone[first] = r.result.openToEveryone[first] && r.result.openToEveryone[second]
	if first.Service != second.Service {
		r.warnNotImported(place, "matches the same requests as an operation of another server, which gets them")
	}
	if string(first.Use) == string(second.Use) {
		return
	}

	guards := withoutValidateStep(first.Use)
	secondGuards := withoutValidateStep(second.Use)
	first.Use = guards
	if string(guards) != string(secondGuards) {
		first.Use = encode(append(stepsOf(guards), stepsOf(secondGuards)...))
		r.warn(
			lint.OpenAPISecurity, place,
			"matches the same requests as an operation with other security requirements, so their route enforces both",
		)
	}
	r.warn(
		lint.OpenAPIUnchecked,
		place,
		"matches the same requests as another operation, so they share a route that checks neither",
	)
}

// encode returns the JSON of values that come from JSON.
func encode(value any) json.RawMessage {
	data, _ := resource.MarshalUnescaped(value)
	return data
}
