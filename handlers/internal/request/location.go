package request

import (
	"net/http"
	"net/url"
	"strings"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"golang.org/x/net/http/httpguts"
)

// Origin returns the scheme and host that the client requested, honoring trusted proxies.
func Origin(r *http.Request) *url.URL {
	origin := url.URL{Scheme: "http", Host: r.Host}
	if r.TLS != nil {
		origin.Scheme = "https"
	}

	if trusted, _ := caddyhttp.GetVar(r.Context(), caddyhttp.TrustedProxyVarKey).(bool); trusted {
		if scheme := strings.ToLower(firstForwarded(r, "X-Forwarded-Proto")); scheme == "http" || scheme == "https" {
			origin.Scheme = scheme
		}
		if host := firstForwarded(r, "X-Forwarded-Host"); host != "" && httpguts.ValidHostHeader(host) {
			origin.Host = host
		}
	}
	return &origin
}

// firstForwarded returns the value that the outermost proxy set. Later proxies append theirs.
func firstForwarded(r *http.Request, header string) string {
	first, _, _ := strings.Cut(r.Header.Get(header), ",")
	return strings.TrimSpace(first)
}

// Location returns the target of a redirect. path is escaped, and origin and query may be empty.
func Location(origin, path, query string) string {
	if origin == "" && strings.HasPrefix(path, "//") {
		path = "/." + path // or it would name a host
	}
	if query != "" {
		query = "?" + query
	}
	return origin + path + query
}

// LocationWithSlash returns the Location that adds a slash to the path of a request. It restores a prefix that Caddy's
// handle_path has removed.
func LocationWithSlash(r *http.Request) string {
	u := r.URL
	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if ok && strings.HasSuffix(original.URL.Path, u.Path) {
		u = original.URL
	}
	return Location("", u.EscapedPath()+"/", u.RawQuery)
}
