package caddycompat

import (
	"errors"
	"reflect"
	"sync/atomic"
	"unsafe"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp/reverseproxy"
)

// RequestCounter sets the unexported number of requests of a [reverseproxy.Host]. Caddy's selection policies have no
// other way to learn the load of an upstream, or that it is unavailable. Use it only on hosts that no reverse proxy
// uses.
type RequestCounter struct{ offset uintptr }

// FindRequestCounter locates the counter in host, which is the type [reverseproxy.Host]. It fails if Caddy has changed
// the counter's name or type.
func FindRequestCounter(host reflect.Type) (*RequestCounter, error) {
	field, ok := host.FieldByName("numRequests")
	if !ok || len(field.Index) != 1 || field.Type != reflect.TypeFor[atomic.Int64]() {
		return nil, errors.New("reverseproxy.Host has no field numRequests of type atomic.Int64")
	}
	return &RequestCounter{field.Offset}, nil
}

// Set stores the number of requests in flight.
func (c *RequestCounter) Set(h *reverseproxy.Host, n int) {
	(*atomic.Int64)(unsafe.Add(unsafe.Pointer(h), c.offset)).Store(int64(n))
}
