package caddycompat

import (
	"reflect"
	"unsafe"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// MiddlewareOf returns the middleware of a provisioned route, one for each of its handlers. Caddy reads the slice for
// each request, also in the copies of the route that it has compiled, so replacing an element changes what runs. ok is
// false if this version of Caddy keeps the middleware in another way.
func MiddlewareOf(route *caddyhttp.Route) (_ []caddyhttp.Middleware, ok bool) {
	field, ok := reflect.TypeFor[caddyhttp.Route]().FieldByName("middleware")
	if !ok || field.Type != reflect.TypeFor[[]caddyhttp.Middleware]() {
		return nil, false
	}
	return *(*[]caddyhttp.Middleware)(unsafe.Add(unsafe.Pointer(route), field.Offset)), true
}
