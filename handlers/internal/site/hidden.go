package site

import (
	"slices"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Hidden is an access rule, such as basic_auth, or a proxy that comes after a dgate handler, and misses requests that
// it was written for.
type Hidden struct {
	Stop
	Gateway caddyhttp.MiddlewareHandler // the dgate handler that hides it
	// AffectedHosts are the hosts whose requests it misses.
	AffectedHosts []string
	// InSameBlock is true if it stands beside the dgate handler, so that only their order is wrong.
	InSameBlock bool

	certainMatches int // how many of the samples that reach Gateway it certainly matches
}

// FindHidden returns the handlers that the site's dgate handlers hide. hasFallthrough reports whether a dgate handler
// has the option fallthrough.
func (s *Site) FindHidden(hasFallthrough func(caddyhttp.MiddlewareHandler) bool) []*Hidden {
	search := hiddenSearch{
		hasFallthrough: hasFallthrough,
		byHandlers:     map[[2]caddyhttp.MiddlewareHandler]*Hidden{},
		arrivals:       map[caddyhttp.MiddlewareHandler]int{},
	}
	fallsThrough := func(gateway caddyhttp.MiddlewareHandler, _ string) bool { return hasFallthrough(gateway) }
	for _, host := range s.SampleHosts {
		for _, path := range s.SamplePaths {
			search.add(host, s.TraceSample(Sample{Host: host, Path: path, FallsThrough: fallsThrough}))
		}
	}

	return slices.DeleteFunc(search.found, search.isForOtherRequests)
}

// hiddenSearch collects the hidden handlers of a site by following samples, which are made-up requests for its hosts
// and paths. A [Stop] is a handler that matches a sample.
type hiddenSearch struct {
	hasFallthrough func(caddyhttp.MiddlewareHandler) bool

	found      []*Hidden
	byHandlers map[[2]caddyhttp.MiddlewareHandler]*Hidden // by the dgate handler and the hidden one
	arrivals   map[caddyhttp.MiddlewareHandler]int        // how many samples reach each dgate handler and each proxy
}

// add examines the stops of one sample, and records the handlers that a dgate handler hides.
func (s *hiddenSearch) add(host string, stops []Stop) {
	for i, stop := range stops {
		if !stop.IsReachable || (stop.Role != Gateway && stop.Role != Proxy) {
			continue
		}
		s.arrivals[stop.Handler]++

		if stop.Role != Gateway {
			continue
		}
		for _, later := range stops[i+1:] {
			if s.mayBeMeantFor(stop, later) && !later.isCopyOfOneBefore(stops[:i+1]) {
				s.record(host, stop, later)
			}
		}
	}
}

// mayBeMeantFor reports whether the handler later, which follows the dgate handler gateway, may have been written for
// the requests that gateway takes.
func (s *hiddenSearch) mayBeMeantFor(gateway, later Stop) bool {
	laterBlocks, isAlternative := later.blocksApartFrom(gateway)
	if isAlternative {
		// What another handle block does is meant for that block's requests, unless it only rejects them.
		// An example is `handle @outside { respond 403 }`.
		handleBlock := laterBlocks[0]
		within := laterBlocks[1:]
		hasMatchers := func(b block) bool { return len(b.route.MatcherSets) > 0 }
		onlyRejects := later.Role == Response && later.rejects() && !slices.ContainsFunc(within, hasMatchers)
		return onlyRejects && hasMatchers(handleBlock)
	}

	switch later.Role {
	case Login, Plugin, Proxy:
		return true
	case Response:
		// With fallthrough, the site is meant to respond to the paths that have no route. A response that depends on
		// more than the method and the URL, such as on a header, is an access rule all the same.
		return !s.hasFallthrough(gateway.Handler) || clientPartsRead(laterBlocks) != 0
	default:
		return false
	}
}

// isCopyOfOneBefore reports whether s is a login or plugin, and an earlier stop with the same name already protects the
// last of stops.
func (s Stop) isCopyOfOneBefore(stops []Stop) bool {
	if s.Role != Login && s.Role != Plugin {
		return false
	}

	target := stops[len(stops)-1]
	return slices.ContainsFunc(stops, func(earlier Stop) bool {
		return earlier.protectionOf(target) == AllowList && earlier.Name() == s.Name()
	})
}

// record notes that a dgate handler hides a later stop from a sample for host.
func (s *hiddenSearch) record(host string, gateway, later Stop) {
	handlers := [2]caddyhttp.MiddlewareHandler{gateway.Handler, later.Handler}
	hidden := s.byHandlers[handlers]
	if hidden == nil {
		hidden = &Hidden{Stop: later, Gateway: gateway.Handler, InSameBlock: later.parent() == gateway.parent()}
		s.byHandlers[handlers] = hidden
		s.found = append(s.found, hidden)
	}

	// The samples come host by host.
	if len(hidden.AffectedHosts) == 0 || hidden.AffectedHosts[len(hidden.AffectedHosts)-1] != host {
		hidden.AffectedHosts = append(hidden.AffectedHosts, host)
	}

	laterBlocks, _ := later.blocksApartFrom(gateway)
	if !slices.ContainsFunc(laterBlocks, func(b block) bool { return b.match == maybe }) {
		hidden.certainMatches++
	}
}

// isForOtherRequests reports whether a handler is there for the requests that dgate does not take.
func (s *hiddenSearch) isForOtherRequests(hidden *Hidden) bool {
	switch hidden.Role {
	case Proxy:
		return s.arrivals[hidden.Handler] > 0
	case Response:
		// It matches all that reaches dgate, as a final `respond 404` does. If it came first, dgate would get nothing.
		return hidden.certainMatches == s.arrivals[hidden.Gateway]
	default:
		return false
	}
}

// parent returns the route of the block in which a stop is written, or nil if that is the server itself.
func (s Stop) parent() *caddyhttp.Route {
	// The last block holds the handler's own matcher.
	if len(s.blocks) < 2 {
		return nil
	}
	return s.blocks[len(s.blocks)-2].route
}

// blocksApartFrom returns the blocks around s that are not around another stop. isAlternative is true if the two are in
// different handle blocks, of which a request enters only one.
func (s Stop) blocksApartFrom(other Stop) (own []block, isAlternative bool) {
	shared := 0
	for shared < min(len(s.blocks), len(other.blocks)) && s.blocks[shared].route == other.blocks[shared].route {
		shared++
	}

	own = s.blocks[shared:]
	if len(own) == 0 || shared == len(other.blocks) {
		return own, false
	}
	group := own[0].route.Group
	return own, group != "" && group == other.blocks[shared].route.Group
}

// clientPartsRead returns what the matchers of blocks read besides the method and the URL.
func clientPartsRead(blocks []block) policyinfo.Parts {
	var parts policyinfo.Parts
	for _, b := range blocks {
		for _, reads := range nonURLMatchers(b.route.MatcherSets) {
			parts |= reads
		}
	}
	return parts
}
