package router

import (
	"net/http"
	"strings"

	"github.com/dgate-io/caddy-dgate/internal/gateway/pathtree"
	"github.com/dgate-io/caddy-dgate/internal/web/httpmsg"
	"github.com/dgate-io/caddy-dgate/internal/web/urlpath"
)

// setStrippedRest records that rest, the escaped value of the wildcard, follows a slash in the upstream's path. With a
// pattern such as /a*, rest may begin with that slash itself.
func (m *Match) setStrippedRest(rest string) {
	m.strippedLength = int32(len(m.Path) - len(rest))
	if !strings.HasSuffix(m.Path[:m.strippedLength], "/") {
		rest = strings.TrimPrefix(rest, "/")
	}
	m.rest = "/" + rest
	if !m.HasDotSegments {
		m.rest = urlpath.Clean(m.rest)
	}
}

// rewrite sets m.rewritten to the route's template, filled in with the path's parameters as the client has escaped
// them. values are the parameters that pattern has matched in normalPath, the normalized form of the escaped m.Path.
// The error is a 400 if a value could lead out of its place in the template.
func (m *Match) rewrite(pattern *pathtree.Pattern, normalPath string, values []string) error {
	template := m.Route.rewriteTemplate
	var b strings.Builder
	b.Grow(len(m.Route.Resource.Rewrite) + len(m.Path))
	for i, name := range template.Params {
		literal := template.Literals[i]
		b.WriteString(literal)

		param := paramIndex(pattern, name)
		normalStart := pattern.Offset(values, param)
		start := m.escapedOffset(normalPath, normalStart)
		end := max(start, m.escapedOffset(normalPath, normalStart+len(values[param])))
		value := m.Path[start:end]

		// A wildcard after a slash in the template is treated as with stripPath, so that no slash is doubled.
		isWildcard := param == len(values)-1 && pattern.EndsWithWildcard()
		if isWildcard && strings.HasSuffix(literal, "/") {
			m.setStrippedRest(value)
			if !strings.HasSuffix(m.Path[:start], "/") {
				value = strings.TrimPrefix(value, "/")
			}
		}
		b.WriteString(value)
	}

	b.WriteString(template.Literals[len(template.Params)])
	m.rewritten = b.String()

	// A value such as .. must not add dot segments, not even encoded ones that only some upstreams would resolve.
	gainsDots := !m.HasDotSegments && urlpath.HasDotSegments(m.rewritten)
	if gainsDots || (!m.Route.LiteralPaths && urlpath.HasHiddenDots(m.rewritten)) {
		return httpmsg.Errorf(
			http.StatusBadRequest, "ambiguous path: %q becomes %q, in which an upstream may find dot segments", m.Path,
			m.rewritten,
		)
	}
	return nil
}

// paramIndex returns the position of the named parameter in pattern. Validation has checked that it exists.
func paramIndex(pattern *pathtree.Pattern, name string) int {
	i := 0
	for pattern.Name(i) != name {
		i++
	}
	return i
}

// escapedOffset converts a position in normalPath to the same position in m.Path. It finds the suffix of m.Path that
// decodes to as many bytes as the rest of normalPath.
func (m *Match) escapedOffset(normalPath string, at int) int {
	decodedRest := urlpath.DecodeNormal(normalPath[at:])
	return len(m.Path) - len(urlpath.EscapedSuffix(m.Path, len(decodedRest)))
}
