package caddycompat

import (
	"net/http"
	"net/netip"
	"reflect"
	"unsafe"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
)

// trustedProxiesField is the unexported field in which a server has the module of its option trusted_proxies.
var trustedProxiesField, _ = reflect.TypeFor[caddyhttp.Server]().FieldByName("trustedProxies")

// TrustedProxies returns the ranges of the proxies that a server trusts for a request. If Caddy has changed the field's
// name or type, it returns none, so that no address passes for a proxy's.
func TrustedProxies(server *caddyhttp.Server, r *http.Request) []netip.Prefix {
	field := &trustedProxiesField
	if field.Type != reflect.TypeFor[caddyhttp.IPRangeSource]() || len(field.Index) != 1 {
		return nil
	}

	source := *(*caddyhttp.IPRangeSource)(unsafe.Add(unsafe.Pointer(server), field.Offset))
	if source == nil {
		return nil
	}
	return source.GetIPRanges(r)
}
