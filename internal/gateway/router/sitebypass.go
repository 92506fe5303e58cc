package router

import (
	"net/http"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// A site's own proxy can be a second way to a guarded path, as an open route can; see [Bypass].

// SiteProxy describes a site's own proxy as an open route.
type SiteProxy struct{ route *Route }

// NewSiteProxy describes a proxy to applications, as [resource.Destination] names them. ownPaths are the patterns that
// the site gives to it on purpose. They open a guarded path as those of a route do.
func NewSiteProxy(applications, ownPaths []string) SiteProxy {
	route := &Route{
		Resource: &resource.Route{Paths: ownPaths},
		hosts:    []HostKey{}, // not nil: the guards of other hosts do not apply
	}
	for _, application := range applications {
		route.Destinations = append(route.Destinations, resource.Destination{Application: application})
	}
	return SiteProxy{route}
}

// SitePath is the path that a site's own proxy sends to its application.
type SitePath struct {
	Escaped     string
	IsRewritten bool // the site has made it from another path
	// Routed are the readings of a rewritten path that the site gives to dgate if a client sends them.
	Routed []RoutedPath
}

// RoutedPath is an escaped path that a site gives to dgate.
type RoutedPath struct {
	Escaped      string
	IsSingledOut bool // the site does not give dgate arbitrary paths
}

// CheckSiteBypasses returns what a request has to pass because a route guards the path that the application of a
// site's proxy would get, or nil.
func (rt *Router) CheckSiteBypasses(r *http.Request, conditions Evaluator, proxy SiteProxy, path SitePath) *Ambiguity {
	if !path.IsRewritten && rt.guardedPaths.indirect == 0 {
		return nil
	}

	s := rt.searchFor(r, conditions)
	defer s.release()
	method := httpmsg.Method(r)
	m := Match{Route: proxy.route, Path: path.Escaped, HasDotSegments: urlpath.HasDotSegments(path.Escaped)}

	for _, destination := range proxy.route.Destinations {
		request := forwardedRequest{
			route: proxy.route, method: method, clientPath: path.Escaped,
			trees: rt.guardedPaths.byApplication[destination.Application],
		}
		if err := s.checkForwardedPath(&m, &request, path.Escaped); err != nil {
			return &Ambiguity{Err: err}
		}
	}
	for _, routed := range path.Routed {
		s.checkRoutedPath(&m, method, routed)
	}

	switch {
	case s.err != nil: // a condition could not be evaluated
		return &Ambiguity{Err: s.err}
	case m.Ambiguity == nil:
		return nil
	case path.IsRewritten:
		return ambiguityOfSite(m.Ambiguity.Bypasses)
	}

	// The site has chosen to keep the request from a route that knows the path by the same name.
	return ambiguityOfSite(slices.DeleteFunc(m.Ambiguity.Bypasses, func(b Bypass) bool { return b.Route.keepsPath() }))
}

// checkRoutedPath requires the guards of the route that a client would meet by sending the path itself. That covers
// what no pattern claims: the guards of the namespace, and a route for /* behind a matcher of the site.
func (s *search) checkRoutedPath(m *Match, method string, routed RoutedPath) {
	path := urlpath.Normalize(routed.Escaped)
	s.pathOverride = path // what conditions see
	s.repeatedValueNumber = 0
	entry := s.lookup(method, path)
	if entry == nil || (entry.Route.Resource.Paths[entry.Index] == "/*" && !routed.IsSingledOut) {
		return
	}

	for _, share := range entry.Route.ServingRoutes() {
		mayAdmitAll := func(g Guard) bool { return !g.IsDefinite && !slices.Contains(share.barriers, g) }
		guards := slices.DeleteFunc(slices.Clone(share.Guards), mayAdmitAll)
		if len(guards) > 0 && share.keepsPath() && share.sharesApplication(m.Route) {
			m.addBypass(share, path, guards)
		}
	}
}

// ambiguityOfSite returns the ambiguity that consists of the bypasses of a site's proxy, or nil if there are none.
func ambiguityOfSite(bypasses []Bypass) *Ambiguity {
	if len(bypasses) == 0 {
		return nil
	}
	for i, bypass := range bypasses {
		bypasses[i].Err = httpmsg.Errorf(
			http.StatusForbidden,
			"route %[1]s guards this path of the application with %[2]s, which cannot check a request of the site's "+
				"own proxy: send the request to route %[1]s, or serve it by a route that lists the path",
			bypass.Route.Resource.Name, bypass.guardNames(),
		)
	}
	return &Ambiguity{Bypasses: bypasses, Err: bypasses[0].Err}
}
