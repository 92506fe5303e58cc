package site

import (
	"encoding/json"
	"net/http"
	"slices"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/tidwall/gjson"

	"github.com/dgate-io/caddy-dgate/internal/resource/policyinfo"
)

// Rule is a matcher or a directive that can treat two requests with the same method and URL differently.
type Rule struct {
	// Name is for messages, such as "the matcher remote_ip".
	Name string
	// Reads is the parts of a request that the rule depends on.
	Reads policyinfo.Parts

	scope scope
}

// scope has the matchers on the method, host and path that a request must satisfy to reach a rule.
type scope []caddyhttp.MatcherSets

// Covers reports whether a request can reach the rule.
func (rule Rule) Covers(r *http.Request) bool {
	return !slices.ContainsFunc(rule.scope, func(sets caddyhttp.MatcherSets) bool {
		matches, err := sets.AnyMatchWithError(r)
		return !matches && err == nil
	})
}

// Advice says how to make the rule run before a directive.
func (rule Rule) Advice(directive string) string {
	advice := "put the rule and " + directive + " in a route block, in that order"
	if rule.Reads == policyinfo.Client {
		advice += ", or limit addresses with dgate_ip at the top level of the site"
	}
	return advice
}

// collector follows routes as a request would, and lists their rules.
type collector struct {
	rules     []Rule
	rewritten bool // later matchers may see another URL, so they no longer narrow the scope
}

// collectRoutes adds the rules of routes, and reports whether no request gets past them. outer has the matchers of the
// routes that enclose them.
func (c *collector) collectRoutes(walk routeWalk, routes caddyhttp.RouteList, outer scope) (ends bool) {
	for _, route := range routes {
		within := outer
		rewrittenBefore := c.rewritten
		if len(route.MatcherSets) > 0 && !rewrittenBefore {
			within = append(slices.Clip(outer), urlMatchers(route.MatcherSets))
		}
		for name, reads := range nonURLMatchers(route.MatcherSets) {
			c.rules = append(c.rules, Rule{Name: "the matcher " + name, Reads: reads, scope: within})
		}

		responds := slices.ContainsFunc(route.Handlers, func(h caddyhttp.MiddlewareHandler) bool {
			return c.collectHandler(walk, h, within)
		})
		if !responds && !route.Terminal {
			continue
		}

		// This route ends the requests that enter it. That is every request only if the route has no matchers, and is
		// not in a group of mutually exclusive routes.
		if len(route.MatcherSets) == 0 && route.Group == "" {
			return true
		}
		c.rewritten = rewrittenBefore // the requests that go on have not entered this route
	}
	return false
}

// collectHandler adds the rules of a handler, and reports whether no request gets past it.
func (c *collector) collectHandler(walk routeWalk, handler caddyhttp.MiddlewareHandler, within scope) (ends bool) {
	switch h := handler.(type) {
	case *caddyhttp.StaticResponse:
		return h.StatusCode != "103" // after Early Hints, the request goes on
	case *reverseproxy.Handler:
		if !isForwardAuth(walk, h) {
			return true
		}
		c.rules = append(c.rules, Rule{Name: "forward_auth", Reads: policyinfo.User, scope: within})
		return false
	}

	name := caddy.GetModuleName(handler)
	if isAuthenticator(name) {
		c.rules = append(c.rules, Rule{Name: name, Reads: policyinfo.User, scope: within})
	}
	switch name {
	case "error", "copy_response", "metrics":
		return true
	case "file_server": // its package is not imported, because it links a template engine
		options, _ := json.Marshal(handler) // it came from JSON
		return !gjson.GetBytes(options, "pass_thru").Bool()
	case "dgate_ip":
		c.rules = append(c.rules, Rule{Name: name, Reads: policyinfo.Client, scope: within})
	case "rewrite", "dgate_js":
		c.rewritten = true
	}

	innerWalk, nestedRoutes := walk.enter(handler)
	return c.collectRoutes(innerWalk, nestedRoutes, within)
}

// isForwardAuth reports whether a reverse proxy has handle_response routes that let the request go on, as the directive
// forward_auth does.
func isForwardAuth(walk routeWalk, h *reverseproxy.Handler) bool {
	return slices.ContainsFunc(h.HandleResponse, func(response caddyhttp.ResponseHandler) bool {
		var scratch collector // its rules are discarded
		return len(response.Routes) > 0 && !scratch.collectRoutes(walk, response.Routes, nil)
	})
}
