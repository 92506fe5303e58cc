package site

import (
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/encode"
)

// Encodings returns the content codings, such as gzip, of the encode directives in provisioned routes that invoke no
// named route.
func Encodings(routes caddyhttp.RouteList) []string { return routeWalk{}.encodings(routes) }

// encodings ignores matchers: a client may read a response that is compressed, and write with a request that is not.
func (t routeWalk) encodings(routes caddyhttp.RouteList) (all []string) {
	for _, handler := range t.handlers(routes) {
		if h, ok := handler.(*encode.Encode); ok {
			all = append(all, h.Prefer...) // unless JSON sets it, it has all of the handler's encodings
		}
	}
	return all
}
