package router

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// EditedPath is what the upstream gets for a path that a step or a hook has set.
type EditedPath struct {
	// Path and KeepSlash are like the results of [Match.UpstreamPath].
	Path      string
	KeepSlash bool
	// AsIs reports that neither stripPath nor rewrite has applied.
	AsIs bool
}

// lazyMatchers returns a function that compiles the patterns of a route on first use, the most specific one first. It
// returns nil for a route that has neither stripPath nor rewrite.
func lazyMatchers(route *resource.Route) func() []*pathtree.Pattern {
	if !route.StripPath && route.Rewrite == "" {
		return nil
	}
	return sync.OnceValue(func() (matchers []*pathtree.Pattern) {
		for _, source := range route.Paths {
			matchers = append(matchers, pathtree.Compile(source))
		}
		slices.SortStableFunc(matchers, pathtree.Compare)
		return matchers
	})
}

// MapEditedPath applies stripPath or rewrite to a path that a step or a hook has set in place of clientPath, the
// [Match.Path] of the request. Both are escaped. A path that fits none of the route's patterns is a destination of the
// hook's own choice, and stays as it is, unless the client has chosen how it begins.
//
// The error is a 400 if dot segments could lead out of the prefix of the rewrite, or out of the service's path.
func (route *Route) MapEditedPath(clientPath, edited string) (EditedPath, error) {
	edited = "/" + strings.TrimPrefix(edited, "/")
	m := Match{Route: route, Path: edited, HasDotSegments: urlpath.HasDotSegments(clientPath)}
	if !m.HasDotSegments { // otherwise the service takes them literally
		m.Path = urlpath.Clean(edited)
	}

	result := EditedPath{Path: m.Path, AsIs: true}
	matched, err := m.captureOwnPattern()
	switch {
	case err != nil:
		return EditedPath{}, err
	case matched:
		result.Path, result.KeepSlash = m.UpstreamPath()
		result.AsIs = false
	case route.rewriteTemplate != nil && urlpath.GoesUp(edited):
		return EditedPath{}, httpmsg.Errorf(
			http.StatusBadRequest, "path %q escapes the patterns of route %s", edited, route.Resource.Name,
		)
	case route.rewriteTemplate != nil:
		result = route.confine(clientPath, m.Path)
	}

	if !route.LiteralPaths && urlpath.HasHiddenDots(result.Path) {
		return EditedPath{}, httpmsg.Errorf(
			http.StatusBadRequest, "ambiguous path: an upstream may find a dot segment in %q", edited,
		)
	}
	return result, nil
}

// captureOwnPattern strips or rewrites m.Path by the route's best pattern for it, and reports whether there is one.
func (m *Match) captureOwnPattern() (matched bool, _ error) {
	path := urlpath.Normalize(m.Path)
	pattern, _ := m.Route.bestMatcher(path)
	if pattern == nil { // a hook that trims final slashes turns /docs/ into /docs, which still belongs to /docs/*
		path += "/"
		pattern, _ = m.Route.bestMatcher(path)
		if pattern == nil {
			return false, nil
		}
		m.Path += "/"
	}

	s := searchPool.Get().(*search) // only for its buffer of captured values
	defer searchPool.Put(s)
	m.wildcard = pattern.EndsWithWildcard()
	return true, m.capture(s, &Entry{matcher: pattern}, path)
}

// bestMatcher returns the most specific pattern of the route that matches a normalized path, and the values that it
// captures. The pattern is nil if none does, or if the route has neither stripPath nor rewrite.
func (route *Route) bestMatcher(path string) (_ *pathtree.Pattern, values []string) {
	if route.matchers == nil {
		return nil, nil
	}
	for _, pattern := range route.matchers() {
		if values, ok := pattern.Match(path, nil); ok {
			return pattern, values
		}
	}
	return nil, nil
}

// confine handles an edited path that fits no pattern of a route with rewrite. If the path begins with text that the
// client has chosen, it is put below the prefix of the rewrite. With /{name} and /public/{name}, a hook that appends
// /index.html would otherwise open every directory of the upstream.
func (route *Route) confine(clientPath, edited string) EditedPath {
	asIs := EditedPath{Path: edited, AsIs: true}
	prefix := route.rewriteTemplate.Literals[0]
	normalClientPath := urlpath.Normalize(clientPath)
	pattern, clientValues := route.bestMatcher(normalClientPath)
	if len(clientValues) == 0 || strings.HasPrefix(edited, prefix) {
		return asIs
	}

	// The text before the pattern's first parameter is not the client's choice, and the rewrite replaces it.
	rest := edited
	fixed := normalClientPath[:pattern.Offset(clientValues, 0)]
	if normal := urlpath.Normalize(edited); len(normal) >= len(fixed) && strings.EqualFold(normal[:len(fixed)], fixed) {
		rest = urlpath.EscapedSuffix(edited, len(urlpath.DecodeNormal(normal[len(fixed):])))
	}
	rest = strings.TrimLeft(rest, "/")

	// A value may have an encoded slash, which a hook may have decoded.
	decodedValues := urlpath.DecodeNormal(strings.Join(clientValues, "/"))
	extendsClientPath := clientPath != "/" && strings.HasPrefix(edited, clientPath)
	switch {
	case !extendsClientPath && !beginsWithSegmentOf(urlpath.DecodeNormal(urlpath.Normalize(rest)), decodedValues):
		return asIs
	case len(route.rewriteTemplate.Params) == 0:
		return EditedPath{Path: prefix}
	}
	return EditedPath{Path: prefix + rest}
}

// beginsWithSegmentOf reports whether a path begins with a segment of another. Case and file extensions do not count,
// because hooks often change them.
func beginsWithSegmentOf(path, other string) bool {
	stem := func(segment string) string {
		segment, _, _ = strings.Cut(segment, ".")
		return segment
	}

	first, _, _ := strings.Cut(strings.TrimLeft(path, "/"), "/")
	for segment := range strings.SplitSeq(strings.Trim(other, "/"), "/") {
		if strings.EqualFold(stem(segment), stem(first)) {
			return true
		}
	}
	return false
}
