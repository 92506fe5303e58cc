package router

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
)

// search looks up the routes for one request, which takes several lookups for HEAD, 405 and ambiguous paths. Searches
// are pooled, so that a lookup allocates nothing.
type search struct {
	*Router
	host         string        // canonical; may be empty if the router has no hosts
	request      *http.Request // nil for a probe
	conditions   Evaluator
	isPreflight  bool
	pathOverride string // the path that conditions see in place of the request's, or ""

	repeatedValueNumber int // which value of a repeated field conditions see, from 1; 0 for all
	maxRepeatCount      int // the most values of a field that a condition has read, if there were several

	err                 *httpmsg.StatusError // of the first condition that could not be evaluated
	pathConditions      []*pathCondition     // those that the last lookup has evaluated
	conditionTestedPath bool                 // in any lookup of this search

	isLooseReading bool // whether the reading that is being checked is a loose spelling; see loose.go

	folded         []byte   // the case-folded path of the last lookup, which ends in a slash
	rivals         []*Entry // the candidates of the last lookup whose routes can reject requests
	capturedValues []string // of the last successful call of matchAndCapture
	conditional    []*Entry // scratch space for the entries with a condition
}

var searchPool = sync.Pool{New: func() any { return new(search) }}

// searchFor starts the search for a request. The caller must release it.
func (rt *Router) searchFor(r *http.Request, conditions Evaluator) *search {
	s := searchPool.Get().(*search)
	s.Router = rt
	s.request = r
	s.conditions = conditions
	s.host = ""
	if len(rt.hosts) > 0 {
		s.host = resource.CanonicalHost(r.Host)
	}
	s.isPreflight = IsPreflight(r)
	return s
}

// IsPreflight reports whether r is a CORS preflight request.
func IsPreflight(r *http.Request) bool {
	return r.Method == http.MethodOptions && r.Header.Get("Origin") != "" &&
		r.Header.Get("Access-Control-Request-Method") != ""
}

// release returns the search to the pool.
func (s *search) release() {
	s.Router = nil
	s.request = nil
	s.conditions = nil
	s.pathOverride = ""
	s.err = nil
	s.repeatedValueNumber = 0
	s.maxRepeatCount = 0
	s.conditionTestedPath = false
	s.isLooseReading = false
	searchPool.Put(s)
}

// matchAndCapture reports whether a pattern matches a path, and leaves the values of its parameters in
// s.capturedValues.
func (s *search) matchAndCapture(p *pathtree.Pattern, path string) (ok bool) {
	s.capturedValues, ok = p.Match(path, s.capturedValues[:0])
	return ok
}

// lookup returns the entry that serves a method and path, or nil.
//
// A GET route serves HEAD unless another route does. Upstreams run their GET handler for HEAD, so a wider route cannot
// take HEAD from a GET route whose guards (steps that admit only some clients) it lacks.
func (s *search) lookup(method, path string) *Entry {
	s.folded = pathtree.AppendFolded(s.folded[:0], path)
	if !strings.HasSuffix(path, "/") {
		s.folded = append(s.folded, '/') // so that one walk finds the candidates with and without it
	}
	s.pathConditions = s.pathConditions[:0]
	s.rivals = s.rivals[:0]

	entry := s.bestEntry(method, path)
	if method != http.MethodHead {
		return entry
	}

	get := s.bestEntry(http.MethodGet, path)
	if entry == nil {
		return get
	}
	getPrecedes := get != nil && Compare(get, entry) < 0
	if getPrecedes && lacksGuardOf(entry.Route, get.Route) {
		return get
	}
	return entry
}

// bestEntry returns the entry that takes precedence for exactly one method, or nil. The routes of a more specific host
// win over all others. s.folded must hold the folded path.
func (s *search) bestEntry(method, path string) *Entry {
	for tree := range s.treesForHost(s.host) {
		var best *Entry
		s.conditional = s.conditional[:0]
		tree.VisitCandidates(s.folded, func(entry *Entry) {
			if entry.foldedPattern != nil {
				s.rivals = append(s.rivals, entry)
			}
			if entry.Route.condition != nil {
				s.conditional = append(s.conditional, entry)
				return
			}
			better := best == nil || entry.precedes(best)
			if better && entry.serves(method) && s.matchAndCapture(entry.matcher, path) {
				best = entry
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

// tryConditions returns the best entry of s.conditional that matches and outranks fallback. If there is none, it
// returns fallback, which has no condition and may be nil. A condition that cannot be evaluated counts as true, and
// sets s.err.
//
// A CORS preflight lacks the headers of the request that it asks about. So an entry whose condition reads headers, and
// does not hold for a preflight, replaces fallback if it is more specific. It then wins unless the condition of an
// equally specific entry holds.
func (s *search) tryConditions(fallback *Entry, method, path string) *Entry {
	slices.SortFunc(s.conditional, Compare)
	for _, entry := range s.conditional {
		// The entries are sorted, so if this one is less specific than fallback, so are all later ones.
		if fallback != nil && compareSpecificity(fallback, entry) < 0 {
			break
		}
		if !entry.serves(method) || !s.matchAndCapture(entry.matcher, path) {
			continue
		}

		condition := entry.Route.condition
		s.conditionTestedPath = s.conditionTestedPath || condition.pathCondition != nil
		if condition.pathCondition != nil {
			s.pathConditions = append(s.pathConditions, condition.pathCondition)
		}

		holds, err := s.holds(entry, method, path)
		switch {
		case holds:
			return entry
		case s.isPreflight && condition.readsHeaders:
			if fallback == nil || compareSpecificity(entry, fallback) < 0 {
				fallback = entry
			}
		case err != nil:
			if s.err == nil {
				s.err = conditionFailure(entry.Route.Resource, err)
			}
			return entry
		}
	}
	return fallback
}

// holds evaluates the condition of an entry as if the request had the given method, and updates s.maxRepeatCount. A
// reading is one way in which an upstream may interpret the request.
func (s *search) holds(entry *Entry, method, path string) (bool, error) {
	reading := Reading{Path: s.pathOverride, Nth: s.repeatedValueNumber}
	if s.request != nil && method != httpmsg.Method(s.request) {
		reading.Method = method
	}
	if entry.Route.condition.readsParams {
		// Take the parameters from the path that the condition sees if the pattern matches it, and else from path.
		if (s.pathOverride != "" && s.matchAndCapture(entry.matcher, s.pathOverride)) ||
			s.matchAndCapture(entry.matcher, path) {
			reading.Params = paramsOf(entry.matcher, s.capturedValues)
		}
	}

	holds, repeats, err := s.conditions.Holds(entry.Route, s.request, reading)
	s.maxRepeatCount = max(s.maxRepeatCount, repeats)
	return holds, err
}
