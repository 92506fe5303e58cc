package resource

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

var routeKind = Kind{
	Name:           "route",
	Plural:         "routes",
	Aliases:        []string{"rt"},
	Scope:          InNamespace,
	AffectsRouting: true,
	MaxBody:        defaultMaxBody,
	Help:           "Hosts, paths and methods to match, the service to proxy to, and the modules to run.",
	New:            func() Object { return new(Route) },
	Examples: map[string][]string{
		"create": {`hi paths=/hi,/hi/{id} methods=GET,POST use:='[{"module":"hi"}]' public=true`},
		"set":    {"hi methods=GET"},
	},
	Stage: StageBulk,
}

// MaxPaths is how many patterns one route may have.
const MaxPaths = 256

// MaxModules is how many modules one route may list.
const MaxModules = 64

// MaxConditionLength is the maximum length of a route's condition, in bytes.
const MaxConditionLength = 4096

// Route connects requests to a service, to modules, or to both. Its fields are described by their help tags.
type Route struct {
	Name             string          `json:"name" dgate:"required" help:"Name of the route."`
	Hosts            []string        `json:"hosts,omitempty" help:"Hosts to match: example.com or *.example.com. Without any, the route matches every host of its namespace."`
	Paths            []string        `json:"paths" dgate:"required" help:"Patterns: /users, /users/{id}, /users/{id:[0-9]+}, /files/*. The pattern / matches only the root; /* matches every path."`
	Methods          []string        `json:"methods" dgate:"default=*" help:"HTTP methods, such as GET or PROPFIND, or * alone for any method."`
	When             string          `json:"when,omitempty" label:"Condition" help:"Condition that a request must meet, such as header({'X-Beta': '1'}). Other requests go to the next route that matches."`
	Public           bool            `json:"public,omitempty" help:"The route is meant to be reachable without a guard. denyByDefault requires this of routes that have none."`
	PreserveHost     Toggle          `json:"preserveHost" help:"Send the client's Host header upstream instead of the service's. If unset, the service or the namespace decides."`
	StripPath        bool            `json:"stripPath" help:"Send upstream only the part of the path that * matched."`
	ForwardPrefix    bool            `json:"forwardPrefix,omitempty" help:"Send the prefix that stripPath removes as X-Forwarded-Prefix. Also rewrite redirects whose Location lacks the prefix or names the upstream."`
	OwnRedirects     bool            `json:"ownRedirects,omitempty" help:"Set it if the upstream never redirects to another application on the same host. forwardPrefix then also rewrites a Location that matches another route."`
	ForeignRedirects bool            `json:"foreignRedirects,omitempty" help:"Set it if the upstream redirects to other applications on the same host. forwardPrefix then does not rewrite an absolute URL that matches another route, unless the redirect only adds a slash."`
	Rewrite          string          `json:"rewrite,omitempty" help:"Path to send upstream, with the parameters and the wildcard of the pattern: /v2/users/{id}/{*}."`
	Service          string          `json:"service,omitempty" help:"Service to proxy to; without one, a module must respond."`
	Split            json.RawMessage `json:"split,omitempty" dgate:"quiet" label:"Traffic split" help:"Divides the requests among services, in place of service: [{service: stable, weight: 90}, {service: beta, weight: 10}]. An entry can have its own use list."`
	Namespace        string          `json:"namespace" dgate:"default=default" help:"Namespace of the route, its service and its modules."`
	Modules          []string        `json:"modules,omitempty" help:"The original DGate's way to run a module; prefer a module step in the use list. Only the first module's hooks run, and it can import the others."`
	Tags             []string        `json:"tags,omitempty" help:"Free-form labels, visible to modules."`
	Use              json.RawMessage `json:"use,omitempty" dgate:"quiet" label:"Policies" help:"Policies and modules (middleware) applied to requests, in order: first the namespace's, then the route's, then the service's."`
	Meta             `json:"-"`
}

// Key implements [Object].
func (r *Route) Key() Key { return Key{Kind: "route", Namespace: r.Namespace, Name: r.Name} }

// SetKey implements [Object].
func (r *Route) SetKey(k Key) { r.Namespace, r.Name = k.Namespace, k.Name }

// Validate implements [Object]. It also normalizes the route: it uppercases the methods and drops duplicates in lists.
func (r *Route) Validate() error {
	r.normalizeLists()

	errs := checkNameNamespaceAndTags(r.Name, r.Namespace, r.Tags)
	errs = slices.Concat(errs, r.checkPaths(), r.normalizeSplit())
	errs = slices.Concat(errs, r.checkMethods(), r.normalizeHosts(), r.checkWhen(), r.checkRewrite())
	if r.Service != "" {
		errs = append(errs, checkName("service", r.Service))
	}
	errs = append(errs, r.checkForwardPrefix()...)

	if len(r.Modules) > MaxModules {
		errs = append(errs, Invalid("modules", "", "must not be more than %d", MaxModules))
	}
	for i, m := range r.Modules {
		errs = append(errs, checkName(indexPath("modules", i), m))
	}
	errs = append(errs, normalizeSteps(&r.Use, r)...)
	return errors.Join(errs...)
}

// normalizeLists fills in and uppercases the methods, and drops duplicate paths, methods, modules and tags.
func (r *Route) normalizeLists() {
	if r.Methods == nil {
		r.Methods = []string{"*"} // every release can read this, unlike a missing list
	}
	for i, m := range r.Methods {
		if upper := strings.ToUpper(m); upper != m {
			r.Methods = slices.Clone(r.Methods) // the slice may be shared
			r.Methods[i] = upper
		}
	}

	r.Paths = withoutDuplicates(r.Paths)
	r.Methods = withoutDuplicates(r.Methods)
	r.Modules = withoutDuplicates(r.Modules)
	r.Tags = withoutDuplicates(r.Tags)
}

func (r *Route) checkForwardPrefix() []error {
	var errs []error
	if r.ForwardPrefix && (!r.StripPath || !r.HasUpstream()) {
		errs = append(errs, Invalid("forwardPrefix", "", "needs stripPath: true and a service"))
	}
	if r.OwnRedirects && !r.ForwardPrefix {
		errs = append(errs, Invalid("ownRedirects", "", "needs forwardPrefix: true"))
	}
	if r.ForeignRedirects && !r.ForwardPrefix {
		errs = append(errs, Invalid("foreignRedirects", "", "needs forwardPrefix: true"))
	}
	if r.ForeignRedirects && r.OwnRedirects {
		errs = append(errs, Invalid("foreignRedirects", "", "contradicts ownRedirects; remove one of them"))
	}
	return errs
}

// checkPaths validates the route's patterns, and rejects two that differ only in the names of their parameters.
func (r *Route) checkPaths() []error {
	switch {
	case len(r.Paths) == 0:
		return []error{Invalid("paths", "", "are required")}
	case len(r.Paths) > MaxPaths:
		return []error{Invalid("paths", "", "must not be more than %d", MaxPaths)}
	}

	var errs []error
	pathByShape := map[string]string{}
	for i, path := range r.Paths {
		if problem := patternProblem(path); problem != "" {
			errs = append(errs, Invalid(indexPath("paths", i), path, "%s", problem))
			continue
		}

		shape := patternShape(path)
		if other, ok := pathByShape[shape]; ok {
			errs = append(errs, Invalid(indexPath("paths", i), path, "matches the same requests as %s", other))
		}
		pathByShape[shape] = path
	}
	return errs
}

// checkWhen checks the size of the route's condition, and that all paths have the parameters that it reads. It does not
// parse the expression.
func (r *Route) checkWhen() (errs []error) {
	switch {
	case len(r.When) > MaxConditionLength:
		return errorListAt("when", "must not be longer than %d bytes", MaxConditionLength)
	case r.When != "" && strings.TrimSpace(r.When) == "":
		return errorListAt("when", "must be an expression, such as header({'X-Beta': '1'})")
	}

	for _, name := range withoutDuplicates(PathParams(r.When)) {
		if path := r.FirstPathWithoutParam(name); path != "" {
			errs = append(errs, errorListAt(
				"when", "must not use {path.%s}, because path %s has no parameter {%[1]s}", name, path,
			)...)
		}
	}
	return errs
}

// FirstPathWithoutParam returns the first of the route's patterns that lacks a parameter, or "" if all have it.
func (r *Route) FirstPathWithoutParam(param string) string {
	for _, path := range r.Paths {
		if !slices.Contains(PatternParams(path), param) {
			return path
		}
	}
	return ""
}

// References implements [Object].
func (r *Route) References() []Reference {
	refs := []Reference{namespaceRef(r.Namespace)}
	if r.Service != "" {
		refs = append(refs, Reference{
			Field: "service", Target: Key{Kind: "service", Namespace: r.Namespace, Name: r.Service},
		})
	}
	for i, m := range r.Modules {
		refs = append(refs, Reference{
			Field: indexPath("modules", i), Target: Key{Kind: "module", Namespace: r.Namespace, Name: m},
		})
	}
	return slices.Concat(refs, r.splitReferences(), ModuleReferences(r), ServiceReferences(r))
}

// Claims implements [Object]. A claim is something that only one resource may have: each combination of host, method,
// pattern and condition belongs to one route of the namespace. "*" claims only the standard methods: a route that names
// another one takes precedence.
func (r *Route) Claims() []Claim {
	var claims []Claim
	methods := r.Methods
	if r.AnyMethod() {
		methods = Methods
	}

	for _, suffix := range r.claimSuffixes() {
		for i, path := range r.Paths {
			// The shape is the pattern without the names of its parameters.
			shape := ParsePattern(path).shape
			for _, method := range methods {
				claims = append(claims, Claim{
					Field: indexPath("paths", i),
					Token: method + " " + shape + suffix.Token,
					Text:  method + " " + path + suffix.Text,
				})
			}
		}
	}
	return claims
}

// claimSuffixes returns, for each host, what the host and the condition append to the token and the text of a claim. A
// line feed separates the parts of a token, because no pattern contains one.
func (r *Route) claimSuffixes() []Claim {
	var when Claim
	if r.When != "" {
		when = Claim{Token: fmt.Sprintf("\nwhen %x", sha256.Sum256([]byte(r.When))), Text: " with the same condition"}
	}
	if len(r.Hosts) == 0 {
		return []Claim{when}
	}

	suffixes := make([]Claim, len(r.Hosts))
	for i, host := range r.HostPatterns() {
		suffixes[i] = Claim{Token: "\nhost " + host.Text + when.Token, Text: " on " + r.Hosts[i] + when.Text}
	}
	return suffixes
}

// pathParam matches a placeholder for a parameter, and Caddy's own {path.dir} and {path.file}.
var pathParam = regexp.MustCompile(`\{(?:path|http\.request\.uri\.path)\.([A-Za-z_][\w-]*)\}`)

// PathParams returns the names of the route parameters that the placeholders in a string read, such as id in {path.id}.
func PathParams(text string) (names []string) {
	for _, match := range pathParam.FindAllStringSubmatch(text, -1) {
		if match[1] != "dir" && match[1] != "file" {
			names = append(names, match[1])
		}
	}
	return names
}
