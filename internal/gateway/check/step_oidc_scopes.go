package check

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// loginSession has the options in which oidc steps must agree to share a session.
type loginSession struct{ issuer, clientID, cookie, cookieDomain, cookieSecret string }

// routesByHost has one route for each host on which a session's cookie is used. The host "" stands for all.
type routesByHost map[string]*router.Route

// findMixedScopes returns a finding for each session whose steps ask the provider for different grants.
func (l loginRouting) findMixedScopes() (found lint.Findings) {
	sessions := map[loginSession]map[string]routesByHost{} // the inner key is the grant
	for route := range l.eachRoute {
		for _, step := range route.Steps {
			if step.Policy != "oidc" {
				continue
			}

			login := l.pathsOf(step)
			if sessions[login.session] == nil {
				sessions[login.session] = map[string]routesByHost{}
			}
			l.addGrant(sessions[login.session], login, route)
		}
	}

	for _, grants := range sessions {
		found = append(found, l.firstMixedGrant(grants)...)
	}
	slices.SortFunc(found, func(a, b lint.Finding) int { return strings.Compare(a.Message, b.Message) })
	return found
}

// addGrant records in grants that a route has a login step.
func (l loginRouting) addGrant(grants map[string]routesByHost, login loginStep, route *router.Route) {
	routes := grants[login.grant]
	if routes == nil {
		routes = routesByHost{}
		grants[login.grant] = routes
	}

	hosts := route.Resource.Hosts
	if len(hosts) == 0 || login.session.cookieDomain != "" {
		hosts = []string{""}
	}
	for _, host := range hosts {
		routes[host] = l.preferredRouteForWarning(routes[host], route)
	}
}

// firstMixedGrant returns a finding for the first changed route that shares a host with a route of another grant.
func (l loginRouting) firstMixedGrant(grants map[string]routesByHost) lint.Findings {
	names := slices.Sorted(maps.Keys(grants))
	for _, grant := range names {
		for _, host := range slices.Sorted(maps.Keys(grants[grant])) {
			route := grants[grant][host]
			if !l.affects(route) {
				continue
			}

			for _, otherGrant := range names {
				if other := grants[otherGrant].on(host); other != nil && otherGrant != grant {
					return lint.Findings{mixedScopes(route, other, grant, otherGrant)}
				}
			}
		}
	}
	return nil
}

// on returns a route that gets the cookies of a host, or nil.
func (routes routesByHost) on(host string) *router.Route {
	if host == "" {
		host = slices.Min(slices.Collect(maps.Keys(routes)))
	}
	if route := routes[host]; route != nil {
		return route
	}
	return routes[""]
}

// describeGrant says what the options of an oidc step ask the provider for. Equal requests have equal descriptions.
func describeGrant(data []byte) string {
	var options struct {
		Scopes json.RawMessage
		Params struct{ Audience, Resource string }
	}
	_ = json.Unmarshal(data, &options) // validatePolicies reports errors

	var scopes []string
	var single string
	if err := json.Unmarshal(options.Scopes, &single); err != nil {
		_ = json.Unmarshal(options.Scopes, &scopes)
	} else if single != "" {
		scopes = []string{single}
	}
	if len(scopes) == 0 {
		scopes = []string{"profile", "email"}
	}

	scopes = strings.Fields("openid " + strings.Join(scopes, " "))
	slices.Sort(scopes)
	grant := "the scopes [" + strings.Join(slices.Compact(scopes), ", ") + "]"

	if options.Params.Audience != "" {
		grant += " and the audience " + options.Params.Audience
	}
	if options.Params.Resource != "" {
		grant += " and the resource " + options.Params.Resource
	}
	return grant
}

func mixedScopes(route, other *router.Route, grant, otherGrant string) lint.Finding {
	return lint.MixedSessionScopes.At(route.Resource.Key(), "use",
		"route %s: oidc asks for %s, but shares its session with a step of route %s that asks for %s: "+
			"ask for the same in both, or set a separate cookie and callback",
		route.Resource.Name, grant, other.Resource.Name, otherGrant)
}
