package router

import (
	"net/http"
	"regexp"
	"slices"

	"github.com/dgate-io/caddy-dgate/internal/resource"
	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
	"github.com/dgate-io/caddy-dgate/internal/resource/when"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// SetLiteralPaths records that the route's service has literalPaths.
func (route *Route) SetLiteralPaths() {
	route.LiteralPaths = true
	route.keepsDotSegments = !slices.ContainsFunc(route.Steps, needsResolvedDots)
}

// resolveDots resolves the dot segments ("." and "..") of m.Path and of the request, unless the upstream is to get them
// as sent. sent is the normal form of the unresolved path, and the last lookup must have found entry for it.
// resolveDots returns the normal form of the resulting path, or a 400 error if the resolved path belongs to another
// entry.
func (s *search) resolveDots(m *Match, entry *Entry, method, sent string) (path string, _ error) {
	resolved := urlpath.Clean(m.Path)
	path = urlpath.Normalize(resolved)
	// Find the entry that would serve the resolved path, and let the conditions of routes see that path meanwhile.
	s.pathOverride = urlpath.DecodeNormal(path)
	servingEntry := s.lookup(method, path)
	s.pathOverride = ""

	// The dots must be resolved if the resolved path has other guards, or if a condition has looked at the path.
	guardedElsewhere := entry.Route.escapesPublicPart(servingEntry) ||
		(servingEntry != nil && lacksGuardOf(entry.Route, servingEntry.Route))
	dotsMatter := guardedElsewhere || s.conditionTestedPath
	switch {
	case entry.Route.keepsDotSegments && !dotsMatter:
		m.HasDotSegments = true
		s.lookup(method, sent) // checkAmbiguity continues from the last lookup
		return sent, nil
	case servingEntry != entry:
		return "", httpmsg.Errorf(http.StatusBadRequest, "path %q escapes %s", path, entry.Pattern().Text)
	}

	m.Path = resolved
	urlpath.SetEscaped(s.request.URL, resolved) // scripts decide by the path that the upstream gets
	return path, nil
}

// matcherToken finds the start of a path matcher or a named matcher in the JSON of Caddy directives.
var matcherToken = regexp.MustCompile("(?:[ \"`]|\\\\[nt])[/@]")

// needsResolvedDots reports whether a step rewrites the path or decides by it. Caddy resolves dot segments for both, so
// the step would take /private/../a for /a, while a literal upstream looks below /private.
func needsResolvedDots(step resource.Step) bool {
	traits := step.Traits()
	switch {
	case traits.RewritesPath, traits.ReportsUsage: // llm recognizes endpoints by their paths
		return true
	case traits.NeverRejects && traits.IdentityHeaders == nil:
		return false
	case when.Reads(step.When).MayRead(policyinfo.Path), traits.PlaceholderReads.IsKnownToRead(policyinfo.Path):
		return true
	case step.Policy == "caddy":
		return matcherToken.Match(step.Options)
	}
	return step.Module == "" && traits.Guard == policyinfo.UnknownGuard // a module sees the path as sent
}
