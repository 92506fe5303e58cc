package gateway

import (
	"net/http"
	"slices"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/hook"
	"github.com/dgate-io/caddy-dgate/internal/resource"
)

// search looks up the routes for one request, which takes several lookups for HEAD, 405 and ambiguous paths. Searches
// are pooled, so that a lookup allocates nothing.
type search struct {
	*router
	host       string        // canonical; may be empty if the router has no hosts
	request    *http.Request // nil for a probe
	conditions evaluator
	preflight  bool
	reading    string // the path that conditions see in place of the request's, or ""

	err            error            // of the first condition that could not be evaluated
	pathConditions []*pathCondition // those that the last lookup has evaluated, with strictPaths

	folded      []byte
	values      []string // of the last successful call of matches
	conditional []*claim
}

var searches = sync.Pool{New: func() any { return new(search) }}

// searchFor starts the search for a request. The caller must release it.
func (rt *router) searchFor(r *http.Request, conditions evaluator) *search {
	s := searches.Get().(*search)
	s.router, s.request, s.conditions, s.host = rt, r, conditions, ""
	if len(rt.hosts) > 0 {
		s.host = resource.CanonicalHost(r.Host)
	}
	s.preflight = r.Method == http.MethodOptions && r.Header.Get("Origin") != "" && r.Header.Get("Access-Control-Request-Method") != ""
	return s
}

// probe stands for a request in analyses, which have none.
type probe struct {
	host hostKey   // a wildcard stands for a name that no route lists
	when [2]string // the conditions that hold
}

// Holds implements [evaluator].
func (q probe) Holds(condition *Chain, _ *http.Request, _ Reading) (bool, error) {
	return slices.Contains(q.when[:], condition.When), nil
}

// searchBy starts the search for a probe. The caller must release it.
func (rt *router) searchBy(q probe) *search {
	s := searches.Get().(*search)
	s.router, s.conditions, s.host, s.preflight = rt, q, string(q.host), false
	return s
}

func (s *search) release() {
	s.router, s.request, s.conditions, s.reading, s.err = nil, nil, nil, "", nil
	searches.Put(s)
}

// find returns the claim that serves a probe, or nil.
func (rt *router) find(q probe, method, path string) *claim {
	s := rt.searchBy(q)
	defer s.release()
	return s.lookup(method, path)
}

func (s *search) matches(p *pathtree.Pattern, path string) (ok bool) {
	s.values, ok = p.Match(path, s.values[:0])
	return ok
}

// lookup returns the claim that serves a method and path, or nil.
//
// A GET route serves HEAD unless another route does. Upstreams run their GET handler for HEAD, so a wider
// route cannot take HEAD from a GET route whose guards it lacks.
func (s *search) lookup(method, path string) *claim {
	s.folded, s.pathConditions = pathtree.AppendFolded(s.folded[:0], path), s.pathConditions[:0]
	c := s.best(method, path)
	if method != http.MethodHead {
		return c
	}
	get := s.best(http.MethodGet, path)
	if c == nil || get != nil && compareTurns(get, c) < 0 && missingGuard(c.plan, get.plan) != nil {
		return get
	}
	return c
}

// best returns the claim that takes precedence for exactly one method. s.folded must hold the folded path.
func (s *search) best(method, path string) *claim {
	for tree := range s.trees(s.host) {
		var best *claim
		s.conditional = s.conditional[:0]
		tree.Visit(s.folded, func(c *claim) {
			if c.plan.condition != nil {
				s.conditional = append(s.conditional, c)
			} else if (best == nil || c.precedes(best)) && c.plan.route.Answers(method) && s.matches(c.matcher, path) {
				best = c
			}
		})
		if len(s.conditional) > 0 {
			best = s.tryConditions(best, method, path)
		}
		if best != nil {
			return best
		}
	}
	return nil
}

// tryConditions returns the first claim of s.conditional that matches and precedes fallback, or else fallback, which
// has no condition and may be nil. A condition that fails counts as true, and sets s.err.
//
// A CORS preflight lacks the headers of the request that it asks about. If no route on a pattern matches it, the first
// with a condition on headers gets it.
func (s *search) tryConditions(fallback *claim, method, path string) *claim {
	slices.SortFunc(s.conditional, compareTurns)
	for _, c := range s.conditional {
		if fallback != nil && compareReach(fallback, c) < 0 {
			break
		}
		if !c.plan.route.Answers(method) || !s.matches(c.matcher, path) {
			continue
		}
		when := c.plan.condition
		if s.strict && when.path != nil {
			s.pathConditions = append(s.pathConditions, when.path)
		}
		switch holds, err := s.holds(c, method, path); {
		case holds:
			return c
		case s.preflight && when.readsHeaders:
			if fallback == nil || compareReach(c, fallback) < 0 {
				fallback = c
			}
		case err != nil:
			if s.err == nil {
				s.err = conditionFailure(c.plan.route, err)
			}
			return c
		}
	}
	return fallback
}

// holds evaluates the condition of a claim as if the request had the given method.
func (s *search) holds(c *claim, method, path string) (bool, error) {
	if s.conditions == nil {
		return false, errNoConditions
	}
	as := Reading{Path: s.reading}
	if s.request != nil && method != hook.Method(s.request) {
		as.Method = method
	}
	if c.plan.condition.readsParams && (s.reading != "" && s.matches(c.matcher, s.reading) || s.matches(c.matcher, path)) {
		as.Params = paramsOf(c.matcher, s.values)
	}
	return s.conditions.Holds(&c.plan.condition.chain, s.request, as)
}
