package router

import (
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// ParamReader finds the path parameters of requests for policies, so that routing need not capture them. The zero
// value is ready to use.
type ParamReader struct {
	compiled sync.Map // of *pathtree.Pattern, by its text
}

// Param returns the decoded value of a parameter of the pattern that a request has matched, or "".
func (pr *ParamReader) Param(m Match, name string) string {
	value, _ := pr.find(m.Route, urlpath.Normalize(m.Path), name)
	return value
}

// ParamInReading is like Param for another reading of the path: a normalized path that an upstream may take it for. If
// the route does not match that reading, the value comes from the request's own path.
func (pr *ParamReader) ParamInReading(m Match, reading, name string) string {
	if value, ok := pr.find(m.Route, reading, name); ok {
		return value
	}
	return pr.Param(m, name)
}

// find returns the value of a parameter in the most specific pattern of the route that matches a normalized path.
// matched is false if no pattern does.
func (pr *ParamReader) find(route *Route, path, name string) (value string, matched bool) {
	if route == nil {
		return "", false
	}

	s := searchPool.Get().(*search) // only for its buffer of captured values
	defer searchPool.Put(s)

	var best *pathtree.Pattern
	for _, source := range route.Resource.Paths {
		stored, ok := pr.compiled.Load(source)
		if !ok {
			stored, _ = pr.compiled.LoadOrStore(source, pathtree.Compile(source))
		}

		pattern := stored.(*pathtree.Pattern)
		if !s.matchAndCapture(pattern, path) || (best != nil && pathtree.Compare(pattern, best) >= 0) {
			continue
		}
		best = pattern
		value = ""
		for i, found := range s.capturedValues {
			if pattern.Name(i) == name {
				value = urlpath.DecodeNormal(found)
			}
		}
	}
	return value, best != nil
}
