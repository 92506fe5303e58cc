package site

import (
	"net/http"
	"slices"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/rewrite"
)

// constantPathVar is the request variable that holds the path which the last constant rewrite has set.
const constantPathVar = "dgate.constant_path"

// ConstantPath returns the path that a rewrite, which may be nil, sets for all requests, or "".
func ConstantPath(h *rewrite.Rewrite) string {
	if h == nil || strings.Contains(targetPath(h), "{") {
		return ""
	}
	return targetPath(h)
}

// NoteConstantRewrites wraps the constant rewrites among slots, for [IsConstantPath].
func NoteConstantRewrites(slots []Slot) {
	for _, slot := range slots {
		h, _ := slot.Handler.(*rewrite.Rewrite)
		if target := ConstantPath(h); target != "" {
			var value any = target // converted once
			slot.Wrap(func(w http.ResponseWriter, r *http.Request, handler, _ caddyhttp.Handler) error {
				caddyhttp.SetVar(r.Context(), constantPathVar, value)
				return handler.ServeHTTP(w, r)
			})
		}
	}
}

// IsConstantPath reports whether a constant rewrite has given a request its path.
func IsConstantPath(r *http.Request) bool {
	target, ok := caddyhttp.GetVar(r.Context(), constantPathVar).(string)
	return ok && (target == r.URL.Path || target == r.URL.EscapedPath())
}

// PathsOnWayTo returns the patterns of the path matchers that lead to some handlers of the site: those that a request
// must match, and those that it must not. It has only exact paths, and prefixes that end in a wildcard.
func (s *Site) PathsOnWayTo(isWanted func(caddyhttp.MiddlewareHandler) bool) (selected, excluded []string) {
	s.tree.visit(s.routes, nil, func(handler caddyhttp.MiddlewareHandler, way branches) {
		if !isWanted(handler) {
			return
		}
		for _, b := range way {
			selected = append(selected, simplePathsOf(b.matchers)...)
			for _, matcher := range slices.Concat(b.matchers...) {
				if not, ok := matcher.(*caddyhttp.MatchNot); ok {
					excluded = append(excluded, simplePathsOf(not.MatcherSets)...)
				}
			}
		}
	})
	return selected, excluded
}

func simplePathsOf(sets caddyhttp.MatcherSets) (paths []string) {
	for _, matcher := range slices.Concat(sets...) {
		if patterns, ok := matcher.(*caddyhttp.MatchPath); ok {
			paths = append(paths, *patterns...)
		}
	}
	return slices.DeleteFunc(paths, func(path string) bool {
		return !strings.HasPrefix(path, "/") || strings.ContainsAny(strings.TrimSuffix(path, "*"), `*?[{}\`)
	})
}
