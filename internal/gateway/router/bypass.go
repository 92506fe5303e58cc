package router

import (
	"net/http"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Bypass says that a request's route is a second way to a path that another route guards. The request must pass the
// guards of that route, as if it had been sent there.
type Bypass struct {
	// Route is the guarded route, or one share of its split.
	Route *Route
	// Path is the escaped path by which Route leads to the same path of the application.
	Path string
	// Guards are those of Route that the request's own route lacks.
	Guards []Guard
	// Err is the response if one of Guards applies, but cannot run on a copy of the request.
	Err *httpmsg.StatusError
}

// Match returns the match of the request as if it had been sent to the guarded route.
func (b Bypass) Match() Match { return Match{Route: b.Route, Path: b.Path} }

// RequiresStep reports whether the step of b.Route with the given index is among b.Guards.
func (b Bypass) RequiresStep(step int) bool { return slices.Contains(b.Guards, b.GuardAt(step)) }

// GuardAt describes the step of b.Route with the given index.
func (b Bypass) GuardAt(step int) Guard { return b.Route.stepGuards[step] }

// RequiresFinalModule reports whether the module that runs after the steps of b.Route is among b.Guards.
func (b Bypass) RequiresFinalModule() bool {
	return slices.ContainsFunc(b.Guards, func(g Guard) bool { return !slices.Contains(b.Route.stepGuards, g) })
}

// classifyBarrier adds the i-th step, which is a guard, to route.barriers and route.admitters if it belongs there.
// owners has the resource that lists each step, and may be nil.
func (route *Route) classifyBarrier(i int, owners []resource.Key, traits *policyinfo.Traits) {
	owner := "route"
	if owners != nil {
		owner = owners[i].Kind
	}

	if traits.AdmitsAsGuard && CoversAllRequests(route.Steps, i) {
		route.admitters = append(route.admitters, route.stepGuards[i])
		route.listsAdmitter = route.listsAdmitter || owner == "route"
	}

	// Other steps that can respond, such as redirects and most modules, are about the URLs of their own route.
	if !traits.ChecksClients() && !traits.MayRefuse {
		return
	}
	// No route lacks the steps of the namespace, but their conditions see the path before it is stripped or rewritten.
	if selectsPaths := route.addSelectedPaths(route.Steps[i].When); selectsPaths || owner != "namespace" {
		route.barriers = append(route.barriers, route.stepGuards[i])
	}
}

// AddModuleBarriers lets no other route lead around the refusals of the modules for which mayRefuse holds, although
// they are not declared as guards. It must be called before a router has the route. owners are those of [NewRoute].
func (route *Route) AddModuleBarriers(owners []resource.Key, mayRefuse func(module string) bool) {
	isUndeclaredGuard := func(step resource.Step) bool {
		return step.Module != "" && !step.Guard && !step.NeverGuards && mayRefuse(step.Module)
	}

	for i, step := range route.Steps {
		if isUndeclaredGuard(step) {
			route.classifyBarrier(i, owners, &policyinfo.Traits{MayRefuse: true})
			route.undeclaredGuards = append(route.undeclaredGuards, route.stepGuards[i])
		}
	}
	if isUndeclaredGuard(route.Resource.FinalModuleStep()) {
		final := route.Guards[len(route.Guards)-1]
		route.barriers = append(route.barriers, final)
		route.undeclaredGuards = append(route.undeclaredGuards, final)
	}
}

// checkBypasses adds to m.Ambiguity the guarded routes to which the route of m is a second way. Like the other checks,
// it assumes the worst of a split, whose share is not known yet.
func (s *search) checkBypasses(m *Match, method string) *httpmsg.StatusError {
	if m.Route.Shares == nil {
		return s.checkBypassesOf(m, m.Route, method)
	}
	for _, share := range m.Route.Shares {
		if err := s.checkBypassesOf(m, share, method); err != nil {
			return err
		}
	}
	return nil
}

// checkBypassesOf is checkBypasses for open, which is the route of m or one of its shares.
func (s *search) checkBypassesOf(m *Match, open *Route, method string) *httpmsg.StatusError {
	if !s.mayBeSecondWay(open) {
		return nil
	}

	for _, destination := range open.Destinations {
		trees := s.guardedPaths.byApplication[destination.Application]
		if trees == nil {
			continue
		}

		request := forwardedRequest{
			route: open, method: method, clientPath: m.Path, basePath: destination.BasePath, trees: trees,
		}
		path, _ := m.UpstreamPath()
		if err := s.checkForwardedPath(m, &request, joinBasePath(destination.BasePath, path)); err != nil {
			return err
		}
	}
	return nil
}

// mayBeSecondWay reports whether the requests of a route may need the guards of other routes.
func (s *search) mayBeSecondWay(open *Route) bool {
	// Among direct routes, a more specific one would have got the request.
	allAreDirect := s.guardedPaths.indirect == 0 && open.isDirect()
	return !open.listsAdmitter && !allAreDirect
}

// forwardedRequest is a request on its way to one application.
type forwardedRequest struct {
	route      *Route // the matched route, or one of its shares
	method     string
	clientPath string // escaped
	basePath   string
	trees      guardedTrees // of the application
}

// checkForwardedPath checks each reading of the escaped path that the application gets.
func (s *search) checkForwardedPath(m *Match, request *forwardedRequest, path string) *httpmsg.StatusError {
	s.checkForwardedReading(m, request, urlpath.Normalize(path))
	if m.HasDotSegments { // the guarded route may have a service that does not take them literally
		s.checkForwardedReading(m, request, urlpath.Normalize(urlpath.Clean(path)))
	}
	if request.route.LiteralPaths || !urlpath.HasAmbiguousSegments(path) {
		return nil
	}

	readings, complete := urlpath.Readings(path)
	if !complete {
		return ambiguousPath("upstreams may read %q in too many ways", m.Path)
	}
	for _, reading := range readings[1:] {
		s.checkForwardedReading(m, request, urlpath.Normalize(reading))
	}
	return nil
}

// checkForwardedReading requires the guards of the routes that claim one normal path of the application. It takes them
// in the order in which they would get the request, until one is sure to decide about it.
func (s *search) checkForwardedReading(m *Match, request *forwardedRequest, path string) {
	claims := s.findClaims(m, request, path)
	slices.SortFunc(claims, compareClaims)

	for _, c := range claims {
		guards := s.missingBarriers(request, c)
		if len(guards) == 0 || !s.claimHolds(c, request.method) || s.isPublished(c, request, path) {
			continue
		}

		m.addBypass(c.route, c.path, guards)
		isMissing := func(g Guard) bool { return slices.Contains(guards, g) }
		if c.isExact && slices.ContainsFunc(c.route.admitters, isMissing) {
			return
		}
	}
}

// missingBarriers returns the guards of a claim that a request would avoid. There are none if its own route admits
// clients by a guard that the claim's route lacks: its author has then chosen another guard for the application.
func (s *search) missingBarriers(request *forwardedRequest, c claim) (missing []Guard) {
	isOtherGuard := func(g Guard) bool { return !c.route.Enforces(g) }
	if slices.ContainsFunc(request.route.admitters, isOtherGuard) {
		return nil
	}

	// A module that may be a guard is a choice against another such module, but against no known guard.
	mayHaveOtherGuard := slices.ContainsFunc(request.route.undeclaredGuards, isOtherGuard)
	for _, g := range c.route.barriers {
		if mayHaveOtherGuard && slices.Contains(c.route.undeclaredGuards, g) {
			continue
		}

		isClaimed := c.partOf == nil || g.When == c.condition
		if isClaimed && s.avoids(request, c.route, g, c.path) {
			missing = append(missing, g)
		}
	}
	return missing
}

// avoids reports whether a request avoids g, a guard of the route to which it would have been sent with the normal path
// guardedAs. Having the same guard is not enough if its condition singles out that path, but gets to see another.
func (s *search) avoids(request *forwardedRequest, guarded *Route, g Guard, guardedAs string) bool {
	if !request.route.Enforces(g) {
		return true
	}

	unconditional := g
	unconditional.When = ""
	return !request.route.Enforces(unconditional) && guardedAs != urlpath.Normalize(request.clientPath) &&
		s.selects(guarded, g, guardedAs)
}

// addBypass requires some guards of another route. path is the normal path that the request would have there.
func (m *Match) addBypass(guarded *Route, path string, guards []Guard) {
	bypass := Bypass{Route: guarded, Path: escapeNormal(path), Guards: guards}
	bypass.Err = httpmsg.Errorf(
		http.StatusForbidden,
		"route %[1]s guards this path of the application with %[2]s, which cannot check a request of route %[3]s: "+
			"send the request to route %[1]s, or list the path on route %[3]s to open it",
		guarded.Resource.Name, bypass.guardNames(), m.Route.Resource.Name,
	)
	if m.Ambiguity == nil {
		m.Ambiguity = &Ambiguity{Err: bypass.Err}
	}
	m.Ambiguity.AddBypass(bypass)
}

// AddBypass adds a bypass, unless that would only run the same guards again.
func (a *Ambiguity) AddBypass(bypass Bypass) {
	// Another reading needs another run only if a condition can tell them apart.
	isRepeat := func(known Bypass) bool {
		samePath := known.Path == bypass.Path || bypass.Route.pathConditions == nil
		return known.Route == bypass.Route && samePath && slices.Equal(known.Guards, bypass.Guards)
	}
	if !slices.ContainsFunc(a.Bypasses, isRepeat) {
		a.Bypasses = append(a.Bypasses, bypass)
	}
}

// guardNames lists b.Guards for a message.
func (b Bypass) guardNames() string {
	names := make([]string, len(b.Guards))
	for i, g := range b.Guards {
		names[i] = g.String()
	}
	return strings.Join(names, ", ")
}
