package condition

import (
	"context"
	"net/http"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/dgate-io/caddy-dgate/handlers/internal/request"
)

// MatchURL evaluates the condition as if the client had requested u, which may be r.URL. param returns the parameters of
// the route for u. The request is not changed.
func (c *Condition) MatchURL(r *http.Request, u *url.URL, param func(name string) string) (bool, error) {
	actual := r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
	overlay := caddy.NewEmptyReplacer() // also takes the captures of regular expressions
	if len(c.placeholders) > 0 {
		other, original := actual, ""
		if u != r.URL {
			other = caddy.NewEmptyReplacer()
			caddyhttp.PrepareRequest(&http.Request{URL: u}, other, nil, nil)
			original, _ = actual.GetString("http.request.orig_uri.path")
		}
		overlay.Map(func(key string) (any, bool) {
			if name, ok := request.ParamName(key); ok {
				return request.ParamValue(param(name)), true
			}
			if strings.HasPrefix(key, "http.request.uri") || strings.HasPrefix(key, "http.request.orig_uri") && original == r.URL.Path {
				return other.Get(key)
			}
			return actual.Get(key)
		})
	}
	changed := r.WithContext(context.WithValue(r.Context(), caddy.ReplacerCtxKey, overlay))
	changed.URL = u
	return c.Match(changed)
}
