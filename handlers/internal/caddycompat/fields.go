package caddycompat

import (
	"errors"
	"fmt"
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// The unexported fields of Caddy that the handlers need. [CheckFields] covers each of them.
//
//nolint:gochecknoglobals // they describe the linked version of Caddy
var (
	// Middleware has one element for each handler of a provisioned route. Caddy reads the slice for each request, also
	// in the copies of the route that it has compiled, so replacing an element changes what runs.
	Middleware = FindField[caddyhttp.Route, []caddyhttp.Middleware]("middleware")

	// NumRequests counts a host's requests in flight. Caddy's selection policies have no other way to learn the load of
	// an upstream, or that it is unavailable. Set it only on hosts that no reverse proxy uses.
	NumRequests = FindField[reverseproxy.Host, atomic.Int64]("numRequests")

	// TrustedProxies is the module of a server's option trusted_proxies, or nil.
	TrustedProxies = FindField[caddyhttp.Server, caddyhttp.IPRangeSource]("trustedProxies")
)

// CheckFields returns an error that names each field that the linked version of Caddy lacks. A configuration must not
// load after such an error.
func CheckFields() error {
	return errors.Join(Middleware.err, NumRequests.err, TrustedProxies.err)
}

// Field is an unexported field of the struct Owner, with the type Value.
type Field[Owner, Value any] struct {
	offset uintptr
	err    error // set if Owner has no such field
}

// FindField locates a field by its name.
func FindField[Owner, Value any](name string) Field[Owner, Value] {
	owner := reflect.TypeFor[Owner]()
	value := reflect.TypeFor[Value]()

	field, ok := owner.FieldByName(name)
	isPromoted := len(field.Index) > 1 // its offset would be within an embedded struct
	if !ok || isPromoted || field.Type != value {
		return Field[Owner, Value]{err: fmt.Errorf(
			"this version of DGate does not work with this version of Caddy: %s has no field %s of type %s",
			owner, name, value,
		)}
	}
	return Field[Owner, Value]{offset: field.Offset}
}

// Of returns the address of the field in owner. It panics if the field is missing, which [CheckFields] rules out.
func (f Field[Owner, Value]) Of(owner *Owner) *Value {
	if f.err != nil {
		panic(f.err)
	}
	return (*Value)(unsafe.Add(unsafe.Pointer(owner), f.offset))
}
