package site

import (
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// Sample is a request of which only the host and the path are known.
type Sample struct {
	Host, Path string
	// FallsThrough reports whether a dgate handler, which gets the request with a path, passes it on.
	FallsThrough func(gateway caddyhttp.MiddlewareHandler, path string) bool
}

// Stop is a handler whose matchers may accept a [Sample].
type Stop struct {
	Handler caddyhttp.MiddlewareHandler
	Role    Role
	// Path is that of the request at this point, after rewrites.
	Path string
	// Reached is false if an earlier handler certainly responds, or an earlier handle block takes the request.
	Reached bool

	blocks []block // the routes around the handler, the outermost first
}

// block is a route whose matchers may accept a sample.
type block struct {
	route *caddyhttp.Route
	match match
}

// match says whether matchers accept a sample. For matchers that read more than its host and path, that is open.
type match int

const (
	never match = iota
	maybe
	always
)

// Follow returns the handlers that match a sample, in the order in which they run. It continues past the one that
// responds, so the result also shows what that one hides.
func (s *Site) Follow(sample Sample) []Stop {
	r := &http.Request{Method: http.MethodGet, Host: sample.Host, URL: &url.URL{Path: sample.Path}, Body: http.NoBody}
	w := walk{sample: sample, replacer: caddy.NewReplacer()}
	w.request = caddyhttp.PrepareRequest(r, w.replacer, request.Discard(), new(caddyhttp.Server))

	w.routes(s.tree, s.routes, nil, true)
	return w.stops
}

// walk is one run of [Site.Follow].
type walk struct {
	sample   Sample
	request  *http.Request
	replacer *caddy.Replacer
	stops    []Stop
}

// routes adds the stops of routes that are within the blocks outer. reached says whether the request gets to them, and
// the result whether it can get past them.
func (w *walk) routes(t tree, routes caddyhttp.RouteList, outer []block, reached bool) (passes bool) {
	takenGroups := map[string]bool{} // Caddy runs only one route of a group, such as one handle block
	for i := range routes {
		route := &routes[i]
		matched := w.matchAny(route.MatcherSets)
		if matched == never {
			continue
		}

		enters := reached && !takenGroups[route.Group]
		before := *w.request.URL
		leaves := w.handlers(t, append(slices.Clip(outer), block{route, matched}), enters)

		// Later routes see a rewrite only if the request has certainly been through it.
		certain := enters && matched == always
		if !certain || !leaves {
			*w.request.URL = before
		}
		if certain {
			reached = leaves
			takenGroups[route.Group] = route.Group != ""
		}
	}
	return reached
}

// handlers is like routes, for the handlers of the last block.
func (w *walk) handlers(t tree, blocks []block, reached bool) (passes bool) {
	for _, handler := range blocks[len(blocks)-1].route.Handlers {
		if inner, nested := t.enterBlock(handler); nested != nil {
			reached = w.routes(inner, nested, blocks, reached)
			continue
		}
		if h, ok := handler.(*rewrite.Rewrite); ok {
			h.Rewrite(w.request, w.replacer)
			continue
		}

		stop := Stop{Handler: handler, Role: t.roleOf(handler), Path: w.request.URL.Path, Reached: reached, blocks: blocks}
		w.stops = append(w.stops, stop)
		if stop.Role == Gateway {
			reached = reached && w.sample.FallsThrough(handler, stop.Path)
		} else {
			reached = reached && !t.ends(handler)
		}
	}
	return reached
}

// matchAny evaluates matcher sets, of which one must match.
func (w *walk) matchAny(sets caddyhttp.MatcherSets) match {
	if len(sets) == 0 {
		return always
	}

	best := never
	for _, set := range sets {
		all := always
		for _, matcher := range set {
			all = min(all, w.matchOne(matcher))
		}
		best = max(best, all)
	}
	return best
}

func (w *walk) matchOne(matcher any) match {
	switch m := matcher.(type) {
	case *caddyhttp.MatchNot:
		return always - w.matchAny(m.MatcherSets)

	case *caddyhttp.MatchHost, *caddyhttp.MatchPath:
		if w.accepts(m) {
			return always
		}
		return never

	case *caddyhttp.MatchPathRE:
		if w.accepts(m) {
			return always
		}
		// A sample such as /api/* stands for many paths, and the expression may match some of them.
		if !strings.ContainsAny(w.request.URL.Path, "*{") {
			return never
		}
	}
	return maybe
}

// accepts asks one of Caddy's matchers on the host or path, which do not fail.
func (w *walk) accepts(matcher any) bool {
	matches, _ := caddyhttp.MatcherSet{matcher}.MatchWithError(w.request)
	return matches
}
