package router

import (
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Because of their hosts, an open route for /api/* can take /api/admin from a guarded one. A request of the open route
// then passes that guard as a [Bypass]. The lookup of a reading finds only the open route, so a request that has no
// route, such as one for //api/admin, needs the checks of this file.

// checkHiddenGuardsOfPath calls checkHiddenGuards for each reading of m.Path. hadDots is true if that path results from
// resolving dot segments, and so is a reading itself.
func (s *search) checkHiddenGuardsOfPath(m *Match, method string, hadDots bool) (err *httpmsg.StatusError) {
	readings := []string{m.Path}
	if m.mayHaveOtherReadings() {
		if readings, err = m.readings(); err != nil {
			return err
		}
	} else if !hadDots && strings.ToLower(m.Path) == m.Path {
		return nil
	}

	for _, reading := range readings {
		if err := s.checkHiddenGuards(m, method, reading); err != nil {
			return err
		}
	}
	return nil
}

// checkHiddenGuards requires the guards that the route of an escaped reading hides.
func (s *search) checkHiddenGuards(m *Match, method, reading string) *httpmsg.StatusError {
	method = strings.ToUpper(method)
	path := urlpath.Normalize(reading)
	s.pathOverride = path // what conditions see
	s.repeatedValueNumber = 0

	winner := s.lookup(method, path)
	if lower := strings.ToLower(path); winner == nil && lower != path {
		winner = s.lookup(method, lower)
	}
	if winner == nil {
		return nil
	}

	if err := s.requireStepsOfWiderHosts(m, winner, method, path); err != nil {
		return err
	}
	s.requireBypassesOf(m, winner.Route, method, reading)
	return nil
}

// requireStepsOfWiderHosts requires the steps of the routes that have a more specific pattern for a normal path than
// winner, and lose it only because their hosts are less specific.
func (s *search) requireStepsOfWiderHosts(m *Match, winner *Entry, method, path string) *httpmsg.StatusError {
	if winner.Host == AnyHost {
		return nil
	}

	hasNoRoutes := func(host HostKey) bool { return s.hosts[host] == nil }
	hosts := slices.DeleteFunc(slices.Collect(keysOfHost(s.host)), hasNoRoutes)

	defer func(host string) { s.host = host }(s.host)
	for _, host := range append(hosts, AnyHost) {
		s.host = string(host)
		entry := s.lookup(method, path)
		if entry == nil || pathtree.Compare(entry.matcher, winner.matcher) >= 0 {
			continue
		}
		if err := s.requireMissingSteps(m, entry, method, path); err != nil {
			return err
		}
	}
	return nil
}

// requireBypassesOf requires the guards that a request of route would have to pass with an escaped path.
func (s *search) requireBypassesOf(m *Match, route *Route, method, escaped string) {
	asIfRouted := Match{Route: route, Path: escaped, Ambiguity: m.Ambiguity}
	for _, open := range route.ServingRoutes() {
		// The application gets the path as it is, so a route that changes it says nothing about the request.
		if !s.mayBeSecondWay(open) || !open.keepsPath() {
			continue
		}
		for _, destination := range open.Destinations {
			request := forwardedRequest{
				route: open, method: method, clientPath: escaped,
				trees: s.guardedPaths.byApplication[destination.Application],
			}
			s.checkForwardedReading(&asIfRouted, &request, urlpath.Normalize(escaped))
		}
	}
	m.Ambiguity = asIfRouted.Ambiguity
}
