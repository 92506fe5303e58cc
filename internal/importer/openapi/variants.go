package openapi

import (
	"fmt"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// routeDraft is the route of an operation, before those for the same requests are combined.
type routeDraft struct {
	*resource.Route
	place, query string
}

// maxVariants bounds the operations that differ only by a query. The gateway tries their conditions one by one.
const maxVariants = 64

var queryWord = regexp.MustCompile(`^[\w$.:,/@\[\] -]+$`)

// conditions returns a condition for each parameter in the query of a path template. It returns nil if there is no
// query, or if a parameter cannot be written as a condition.
func (c routeDraft) conditions() (conditions []string) {
	values, err := url.ParseQuery(c.query)
	for name, list := range values {
		value := list[0]
		if value == "" || templateParameter.MatchString(value) {
			value = "*"
		}
		quotable := queryWord.MatchString(name) && (value == "*" || queryWord.MatchString(value))
		if err != nil || !quotable {
			return nil
		}
		conditions = append(conditions, fmt.Sprintf("query({'%s': '%s'})", name, value))
	}
	slices.Sort(conditions)
	return conditions
}

// separateQueryVariants gives conditions to variants: operations that differ only by a query in their path templates.
// The most specific query wins.
func (r *reader) separateQueryVariants() {
	conditionsByClaim := map[string][][]string{}
	for _, draft := range r.drafts {
		token := draft.Claims()[0].Token // equal for routes that match the same requests
		conditionsByClaim[token] = append(conditionsByClaim[token], draft.conditions())
	}

	for _, draft := range r.drafts {
		own := draft.conditions()
		siblings := conditionsByClaim[draft.Claims()[0].Token]
		if own == nil || len(siblings) == 1 || len(siblings) > maxVariants {
			if draft.query != "" {
				r.warn(lint.OpenAPIUnchecked, draft.place, "has a query in its path, which is not checked")
			}
			continue
		}

		draft.When = strings.Join(own, " && ")
		for _, other := range siblings {
			if implies(other, own) && !implies(own, other) { // other is more specific
				draft.When += " && !(" + strings.Join(other, " && ") + ")"
			}
		}
	}
}

// implies reports whether a request that meets all of conditions also meets all of others. A condition for any value of
// a parameter, which ends in *, is met by every condition on that parameter.
func implies(conditions, others []string) bool {
	return !slices.ContainsFunc(others, func(other string) bool {
		return !slices.ContainsFunc(conditions, func(condition string) bool {
			return strings.HasPrefix(condition, strings.TrimSuffix(other, "*'})"))
		})
	})
}

const isPreflight = "header({'Origin': '*', 'Access-Control-Request-Method': '*'})"

// AddPreflights adds, for each path, a route that passes CORS preflight requests to the upstream. These routes have no
// guard, because such requests have no credentials.
func (f *Result) AddPreflights() {
	// The token of a route's claim is equal for routes that match the same requests.
	claimsWithPreflight := map[string]bool{}
	takenNames := nameSet{}
	for _, route := range f.Routes {
		takenNames[route.Name] = 1 // 1: no number has been appended to it yet
	}

	for _, route := range f.Routes {
		added := preflightFor(route)
		token := added.Claims()[0].Token
		// A route that only responds with 501, in place of a guard for Kong, needs no preflight.
		if claimsWithPreflight[token] || slices.ContainsFunc(stepsOf(route.Use), isDirective(closedByKongDirective)) {
			continue
		}
		claimsWithPreflight[token] = true

		added.Name = takenNames.reserveUnique(resourceNameOr(route.Name+"-preflight", ""))
		f.Routes = append(f.Routes, added)
		f.openToEveryone[added] = true
	}
}

// preflightFor returns a route without a name that forwards the preflight requests for the first path of r.
func preflightFor(r *resource.Route) *resource.Route {
	return &resource.Route{
		Namespace:    r.Namespace,
		Hosts:        r.Hosts,
		Paths:        r.Paths[:1],
		Methods:      []string{"OPTIONS"},
		When:         isPreflight,
		Service:      r.Service,
		PreserveHost: r.PreserveHost,
		StripPath:    r.StripPath,
		Rewrite:      r.Rewrite,
	}
}
