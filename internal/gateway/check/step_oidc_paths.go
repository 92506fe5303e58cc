package check

import (
	"cmp"
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/router"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/lint"
)

// loginPath is a path that an oidc step serves itself. Steps with an equal loginPath can serve it for each other.
type loginPath struct {
	option, path string
	session      loginSession
}

// loginStep has the paths of an oidc step, and what it shares with other steps.
type loginStep struct {
	served []loginPath
	needed []loginPath // omits the logout path unless the options mention logging out

	session loginSession
	grant   string // see describeGrant
}

// loginRouting finds out where the login paths lead in a draft, which is a namespace as a change would leave it. Many
// routes inherit one step, so it caches its results.
type loginRouting struct {
	*namespaceDraft
	steps   map[string]loginStep      // by options
	routers map[string]*router.Router // by path
}

// loginPathWarnings reports the callback and logout paths of oidc steps that are routed to a route without the same
// oidc client. The policy itself reports those paths that have no route at all.
// It also reports steps that share a session, but not their scopes.
func (c *checker) loginPathWarnings() {
	if len(c.errs) > 0 {
		return
	}

	for _, d := range c.exposure.changedDrafts() {
		hadOIDC := d.before != nil && d.before.Router.HasGuard("oidc")
		hasOIDCAfter := func(name string) bool { return hasOIDC(d.routeAfter(name)) }
		if !hadOIDC && !slices.ContainsFunc(d.affectedRouteNames(), hasOIDCAfter) {
			continue
		}

		routing := loginRouting{namespaceDraft: d, steps: map[string]loginStep{}, routers: map[string]*router.Router{}}
		c.warn(routing.findMisrouted()...)
		c.warn(routing.findMixedScopes()...)
	}
}

// findMisrouted returns a finding for each login path that goes to a route which does not serve it, sorted by message.
func (l loginRouting) findMisrouted() (found lint.Findings) {
	// One finding for each path is enough, however many routes have the step.
	routeToReport := map[loginPath]*router.Route{}
	receivers := map[loginPath]*router.Route{} // the route that gets the path instead
	for route := range l.eachRoute {
		for _, step := range route.Steps {
			for _, path := range l.pathsOf(step).needed {
				receiver := l.misroutedTo(route, path)
				if receiver != nil && l.preferredRouteForWarning(routeToReport[path], route) == route {
					routeToReport[path] = route
					receivers[path] = receiver
				}
			}
		}
	}

	for path, route := range routeToReport {
		found = append(found, l.misroutedLogin(route, receivers[path], path))
	}
	slices.SortFunc(found, func(a, b lint.Finding) int { return strings.Compare(a.Message, b.Message) })
	return found
}

func hasOIDC(p *router.Route) bool {
	return p != nil && slices.ContainsFunc(p.Steps, func(step resource.Step) bool { return step.Policy == "oidc" })
}

// pathsOf returns the login paths of a step. Policies other than oidc have none.
func (l loginRouting) pathsOf(step resource.Step) loginStep {
	if step.Policy != "oidc" {
		return loginStep{}
	}

	s, known := l.steps[string(step.Options)]
	if !known {
		s = parseLoginStep(step.Options)
		l.steps[string(step.Options)] = s
	}
	return s
}

// parseLoginStep returns the login paths that the options of an oidc step define.
func parseLoginStep(data []byte) loginStep {
	var options struct {
		Issuer, Cookie, Callback, Logout string

		ClientID     string `json:"client_id"`
		LoggedOut    string `json:"logged_out"`
		CookieDomain string `json:"cookie_domain"`
		CookieSecret string `json:"cookie_secret"`
		InternalURL  string `json:"internal_url"`
	}
	_ = json.Unmarshal(data, &options) // validatePolicies reports errors

	session := loginSession{
		issuer:       options.Issuer,
		clientID:     options.ClientID,
		cookie:       options.Cookie,
		cookieDomain: strings.ToLower(strings.TrimPrefix(options.CookieDomain, ".")),
		cookieSecret: cmp.Or(options.CookieSecret, options.InternalURL), // a generated one depends on that URL
	}
	callback := loginPath{option: "callback", path: cmp.Or(options.Callback, "/oauth2/callback"), session: session}
	logout := loginPath{option: "logout", path: cmp.Or(options.Logout, "/oauth2/logout"), session: session}

	both := []loginPath{callback, logout}
	step := loginStep{served: both, needed: both, session: session, grant: describeGrant(data)}
	if options.Logout == "" && options.LoggedOut == "" {
		step.needed = []loginPath{callback}
	}
	return step
}

// misroutedTo returns the route that gets a login path of route but does not serve it, or nil. It ignores a problem
// that the change does not touch.
func (l loginRouting) misroutedTo(route *router.Route, want loginPath) *router.Route {
	for _, host := range route.HostKeys() {
		probe := router.Probe{Host: host, TrueConditions: [2]string{route.Resource.When}}
		found := l.routerFor(want.path).Find(probe, http.MethodGet, want.path)
		if found == nil || l.serves(found.Route, want) {
			continue
		}

		if l.affects(route) || l.affects(found.Route) {
			return found.Route
		}
		// Neither route changes, but the problem is new if the path used to go to a changed route, or to none.
		if before := l.before.Router.Find(probe, http.MethodGet, want.path); before == nil || l.affects(before.Route) {
			return found.Route
		}
	}
	return nil
}

// serves reports whether a request for a login path can reach the right step of a route.
func (l loginRouting) serves(route *router.Route, want loginPath) bool {
	for _, step := range route.Steps {
		paths := l.pathsOf(step).served
		if slices.Contains(paths, want) {
			return true
		}
		if step.When == "" && slices.ContainsFunc(paths, func(own loginPath) bool { return own.path == want.path }) {
			// Another step takes the path first.
			return false
		}
	}
	return false
}

// routerFor returns a router of the routes that may match a path, because indexing all would slow every change.
func (l loginRouting) routerFor(path string) *router.Router {
	if l.routers[path] == nil {
		mayMatch := func(pattern string) bool {
			if i := strings.IndexAny(pattern, "{*%"); i >= 0 {
				pattern = pattern[:i]
			}
			return strings.HasPrefix(path, strings.TrimSuffix(pattern, "/"))
		}

		routes := map[string]*router.Route{}
		for p := range l.eachRoute {
			if slices.ContainsFunc(p.Resource.Paths, mayMatch) {
				routes[p.Resource.Name] = p
			}
		}
		l.routers[path] = routerOf(routes)
	}
	return l.routers[path]
}

// differsOnlyInCookieSecret reports whether a step of route would serve a login path if it had the same cookie_secret.
func (l loginRouting) differsOnlyInCookieSecret(route *router.Route, want loginPath) bool {
	for _, step := range route.Steps {
		for _, own := range l.pathsOf(step).served {
			differs := own.session.cookieSecret != want.session.cookieSecret
			own.session.cookieSecret = want.session.cookieSecret
			if differs && own == want {
				return true
			}
		}
	}
	return false
}

func (l loginRouting) misroutedLogin(route, receiver *router.Route, path loginPath) lint.Finding {
	problem := "has no oidc step: add the path to route " + route.Resource.Name
	if l.differsOnlyInCookieSecret(receiver, path) {
		problem = "has an oidc step with another cookie_secret or internal_url: set the same in both, " +
			"or a separate cookie and " + path.option
	} else if hasOIDC(receiver) {
		problem = "has an oidc step with another issuer, client_id, cookie or path: set a separate " + path.option +
			", and add it to the paths of route " + route.Resource.Name
	}
	return lint.MisroutedLogin.At(route.Resource.Key(), "use",
		"route %s: the %s path %s of oidc goes to route %s, which %s",
		route.Resource.Name, path.option, path.path, receiver.Resource.Name, problem)
}
