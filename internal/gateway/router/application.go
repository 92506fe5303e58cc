package router

import (
	"cmp"
	"net/url"
	"slices"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// Routes that strip or rewrite paths, or whose services have base paths, can be compared only by what the application
// gets. This file translates between the paths of clients and those of an application.

// forwardedPattern matches the paths that an application gets through one pattern of a route.
type forwardedPattern struct {
	exact  *pathtree.Pattern
	folded *pathtree.Pattern // ignores letter case
	source *pathtree.Pattern // the route's own pattern
	text   string            // of exact

	becomesConstant bool // stripPath or rewrite replaces all of its paths with one other path
}

// forwardedPatterns returns one pattern for each of the route's paths, as the application gets them below the base path
// of one of the route's destinations. They are compiled at their first use.
func (route *Route) forwardedPatterns(basePath string) []forwardedPattern {
	if known := route.forwarded.Load(); known != nil {
		return (*known)[basePath]
	}

	byBasePath := map[string][]forwardedPattern{}
	for _, destination := range route.Destinations {
		if byBasePath[destination.BasePath] == nil {
			byBasePath[destination.BasePath] = route.compileForwarded(destination.BasePath)
		}
	}
	route.forwarded.Store(&byBasePath)
	return byBasePath[basePath]
}

func (route *Route) compileForwarded(basePath string) []forwardedPattern {
	prefix := strings.ReplaceAll(basePath, "*", "%2A") // so that it is no wildcard
	patterns := make([]forwardedPattern, len(route.Resource.Paths))
	for i, path := range route.Resource.Paths {
		p := &patterns[i]
		p.source = pathtree.Compile(path)
		forwarded := route.forwardedText(path, p.source)
		p.becomesConstant = forwarded != path && !strings.ContainsAny(forwarded, "{*")
		p.text = joinBasePath(prefix, forwarded)
		p.exact = p.source
		if p.text != path {
			p.exact = pathtree.Compile(p.text)
		}
		p.folded = p.exact.Folded()
	}
	return patterns
}

// forwardedText returns a pattern for what stripPath or rewrite makes of the paths that match one pattern of the route.
// source is the compiled form of path.
func (route *Route) forwardedText(path string, source *pathtree.Pattern) string {
	switch {
	case route.rewriteTemplate != nil:
		return rewrittenPattern(route.rewriteTemplate, source)
	case !route.Resource.StripPath:
		return path
	case source.EndsWithWildcard():
		return "/*"
	}
	return "/"
}

// rewrittenPattern returns a pattern for the results of a template, whose parameters are those of source.
func rewrittenPattern(template *resource.Rewrite, source *pathtree.Pattern) string {
	var b strings.Builder
	b.WriteString(template.Literals[0])
	for i, name := range template.Params {
		literal := template.Literals[i+1]
		isLast := i == len(template.Params)-1
		switch {
		case name != "*":
			b.WriteString(source.ParamText(paramIndex(source, name)) + literal)
		case isLast && (literal == "" || literal == "/"):
			b.WriteString("*")
		case strings.HasPrefix(literal, "/"):
			// A parameter before a slash ends with its segment, so the slash must be a part of its expression.
			b.WriteString("{*:.*/}" + literal[1:])
		default:
			b.WriteString("{*:.*}" + literal)
		}
	}
	return b.String()
}

// joinBasePath returns the path that an application gets, as the proxy joins it.
func joinBasePath(basePath, path string) string {
	if path == "" || path == "/" {
		return cmp.Or(basePath, "/")
	}
	if basePath == "" {
		return path
	}
	return basePath + path
}

// clientPath returns the normal path by which a client reaches a path of the application through the pattern. values
// are what p has captured from that path. A parameter that is not forwarded gets an arbitrary value.
func (p *forwardedPattern) clientPath(values []string) string {
	return p.source.Fill(func(name string) string {
		for i, value := range values {
			if p.exact.Name(i) == name {
				return value
			}
		}
		return "0"
	})
}

// escapeNormal returns the escaped form of a normal path.
func escapeNormal(path string) string {
	segments := strings.Split(path, "/")
	for i, segment := range segments {
		segments[i] = url.PathEscape(urlpath.DecodeNormal(segment))
	}
	return strings.Join(segments, "/")
}

// isDirect reports whether the route serves all hosts, and its applications get the client's path.
func (route *Route) isDirect() bool { return route.hosts == nil && route.keepsPath() }

// keepsPath reports whether the route's applications get the client's path.
func (route *Route) keepsPath() bool {
	hasBasePath := func(d resource.Destination) bool { return d.BasePath != "" }
	return !route.Resource.StripPath && route.rewriteTemplate == nil &&
		!slices.ContainsFunc(route.Destinations, hasBasePath)
}

// sharesApplication reports whether a service of the route and one of other are known to reach the same server.
func (route *Route) sharesApplication(other *Route) bool {
	for _, share := range route.ServingRoutes() {
		for _, destination := range share.Destinations {
			if other.reaches(destination.Application) {
				return true
			}
		}
	}
	return false
}

func (route *Route) reaches(application string) bool {
	leadsThere := func(d resource.Destination) bool { return d.Application == application }
	return slices.ContainsFunc(route.ServingRoutes(), func(share *Route) bool {
		return slices.ContainsFunc(share.Destinations, leadsThere)
	})
}
