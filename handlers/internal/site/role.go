package site

import (
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// Role is what a handler does for access to a site.
type Role int

// The roles of handlers.
const (
	Other    Role = iota
	Gateway       // the directive dgate
	Proxy         // reverse_proxy
	Login         // basic_auth, forward_auth, a guard of DGate, or a plugin that extends Caddy's authentication
	Plugin        // any other handler that is neither Caddy's nor DGate's; it may be a firewall
	Response      // abort, error or respond
)

const caddyPackages = "github.com/caddyserver/caddy/v2/"

// roleOf classifies a handler. A reverse proxy that may pass a request on to the next handler is a forward_auth, and so
// counts as a login.
func (t routeWalk) roleOf(handler caddyhttp.MiddlewareHandler) Role {
	switch h := handler.(type) {
	case *reverseproxy.Handler:
		if t.alwaysResponds(h) {
			return Proxy
		}
		return Login
	case *caddyhttp.StaticError:
		return Response
	case *caddyhttp.StaticResponse:
		if h.Headers.Get("Location") != "" || !t.alwaysResponds(h) { // redir, or Early Hints
			return Other
		}
		return Response
	}

	name := caddy.GetModuleName(handler)
	handlerType := reflect.Indirect(reflect.ValueOf(handler)).Type()
	switch {
	case name == "dgate":
		return Gateway
	case isAuthenticator(name), name == "dgate_ip":
		return Login
	case strings.HasPrefix(name, "dgate_"), strings.HasPrefix(handlerType.PkgPath(), caddyPackages):
		return Other
	}
	return Plugin
}

// isAuthenticator reports whether the handler of a name authenticates clients.
func isAuthenticator(name string) bool {
	switch name {
	case "authentication", "dgate_auth", "dgate_jwt", "dgate_key_auth", "dgate_oidc":
		return true
	}
	return false
}

// rejects reports whether a stop (a handler on a request's way through the site) with the role [Response] rejects the
// request.
func (s Stop) rejects() bool {
	h, ok := s.Handler.(*caddyhttp.StaticResponse)
	if !ok || h.Abort {
		return true
	}
	status, _ := strconv.Atoi(string(h.StatusCode)) // 0 stands for 200, or for a placeholder
	return status >= http.StatusBadRequest
}

// Name returns the directive of a stop as a user writes it in a Caddyfile, followed by the paths of its matcher, if
// any.
func (s Stop) Name() string {
	name := s.directiveName()
	innermost := s.blocks[len(s.blocks)-1]
	for _, set := range innermost.route.MatcherSets {
		for _, matcher := range set {
			if paths, ok := matcher.(*caddyhttp.MatchPath); ok {
				return name + " " + strings.Join(*paths, " ")
			}
		}
	}
	return name
}

// directiveName returns the directive that the stop's handler comes from, or else a description of the handler.
func (s Stop) directiveName() string {
	name := caddy.GetModuleName(s.Handler)
	switch h := s.Handler.(type) {
	case *caddyhttp.StaticResponse:
		name = "respond"
		if h.Abort {
			name = "abort"
		}
	case *reverseproxy.Handler:
		if s.Role == Login {
			name = "forward_auth"
		}
	}

	if name == "authentication" {
		return "a login"
	}
	if s.Role == Plugin {
		return "the plugin " + name
	}
	return name
}
