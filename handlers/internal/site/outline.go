package site

import (
	"encoding/json"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
	"github.com/tidwall/gjson"
)

// LoadOutline prepares a server that was decoded from JSON for this package, without provisioning its handlers, which
// would open files and connections. The server cannot serve requests afterwards.
func LoadOutline(ctx caddy.Context, server *caddyhttp.Server) error {
	for _, route := range server.NamedRoutes {
		if err := outlineRoute(ctx, route); err != nil {
			return err
		}
	}
	return outlineRoutes(ctx, server.Routes)
}

func outlineRoutes(ctx caddy.Context, routes caddyhttp.RouteList) error {
	for i := range routes {
		if err := outlineRoute(ctx, &routes[i]); err != nil {
			return err
		}
	}
	return nil
}

func outlineRoute(ctx caddy.Context, route *caddyhttp.Route) error {
	if err := route.ProvisionMatchers(ctx); err != nil {
		return err
	}

	for _, raw := range route.HandlersRaw {
		handler, err := outlineHandler(ctx, raw)
		if err != nil {
			return err
		}
		route.Handlers = append(route.Handlers, handler)
	}
	return nil
}

func outlineHandler(ctx caddy.Context, raw json.RawMessage) (caddyhttp.MiddlewareHandler, error) {
	module, err := caddy.GetModule("http.handlers." + gjson.GetBytes(raw, "handler").Str)
	if err != nil {
		return nil, err
	}

	// The name of the module is not one of its fields, and some modules reject unknown ones.
	var options map[string]json.RawMessage
	if err := json.Unmarshal(raw, &options); err != nil {
		return nil, err
	}
	delete(options, "handler")
	raw, _ = json.Marshal(options) // it came from JSON

	handler := module.New().(caddyhttp.MiddlewareHandler)
	_ = json.Unmarshal(raw, handler) // a handler that is not a pointer has no options that matter here

	switch h := handler.(type) {
	case *caddyhttp.Subroute:
		return h, outlineRoutes(ctx, h.Routes)
	case *reverseproxy.Handler:
		for _, response := range h.HandleResponse {
			if err := outlineRoutes(ctx, response.Routes); err != nil {
				return nil, err
			}
		}
	}
	return handler, nil
}
