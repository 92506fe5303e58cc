package adminext

import (
	"context"
	"net/http"

	"github.com/caddyserver/caddy/v2"
)

// Next returns the suggested actions for a status.
var Next = operatorAdvice

// contextWithReplacer is the context of a request with a replacer, as Caddy's server has it.
func contextWithReplacer(r *http.Request, repl *caddy.Replacer) context.Context {
	return context.WithValue(r.Context(), caddy.ReplacerCtxKey, repl)
}

// WithToken marks a request as one to a site, with a token of its configuration.
func WithToken(r *http.Request) *http.Request {
	return withSiteCredentials(r, siteCredentials{hasStaticToken: true})
}

// NodePaths are the paths that are not about the resources of one kind.
func NodePaths() (paths [][]string) {
	for _, p := range fixedPathEndpoints {
		paths = append(paths, p.path)
	}
	return paths
}

// Use has a site offer another admin API than that of the configuration which runs.
func (s *Site) Use(h *Handler) { s.handler = h }

// WithBearer marks a request as one to a site behind something else that takes bearer tokens.
func WithBearer(r *http.Request, token string) *http.Request {
	return withSiteCredentials(r, siteCredentials{unverifiedBearer: token, hasOuterAuth: true})
}

// WithUser marks a request as one of a user whom an authentication handler knows.
func WithUser(r *http.Request, name string) *http.Request {
	repl := caddy.NewReplacer()
	repl.Set("http.auth.user.id", name)
	return r.WithContext(contextWithReplacer(r, repl))
}
