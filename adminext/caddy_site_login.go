package adminext

import (
	"encoding/json"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// oidcLogin is a dgate_oidc handler in front of a [Site].
type oidcLogin struct {
	Handler string
	Claims  map[string]json.RawMessage
}

// precedingOIDCLogin returns a dgate_oidc handler that every request passes before the dgate_admin handler that is
// being provisioned, or nil. It only selects a warning: access depends on the identity of each request.
func precedingOIDCLogin(ctx caddy.Context, server *caddyhttp.Server) *oidcLogin {
	for _, routes := range enclosingRoutes(ctx, server) {
		for _, route := range routes {
			// Caddy clears HandlersRaw once it has provisioned a route, so the first route that has it is the current
			// one.
			isCurrent := len(route.HandlersRaw) > 0
			// An earlier route is only certain to run for every request if it has no matchers.
			if l := firstOIDCLogin(route); l != nil && (isCurrent || len(route.MatcherSets) == 0) {
				return l
			}
			if isCurrent {
				break
			}
		}
	}
	return nil
}

// firstOIDCLogin returns the first dgate_oidc handler of a route, or nil. In a route that has not been provisioned yet,
// only the handlers before dgate_admin count.
func firstOIDCLogin(route caddyhttp.Route) *oidcLogin {
	// The route has Handlers if it has been provisioned, and HandlersRaw otherwise.
	for _, handler := range route.Handlers {
		if login := asOIDCLogin(handler); login != nil {
			return login
		}
	}

	for _, raw := range route.HandlersRaw {
		var login oidcLogin
		_ = json.Unmarshal(raw, &login) // Caddy reports invalid JSON
		switch login.Handler {
		case "dgate_oidc":
			return &login
		case "dgate_admin":
			return nil
		}
	}
	return nil
}

// asOIDCLogin returns the options of a provisioned handler if it is dgate_oidc and they can be read, or nil.
func asOIDCLogin(handler caddyhttp.MiddlewareHandler) *oidcLogin {
	module, ok := handler.(caddy.Module)
	if !ok || module.CaddyModule().ID.Name() != "dgate_oidc" {
		return nil
	}

	// The JSON round trip reads the handler's options without importing its package.
	data, err := json.Marshal(handler)
	if err != nil {
		return nil
	}
	var login oidcLogin
	if err := json.Unmarshal(data, &login); err != nil {
		return nil
	}
	return &login
}
