package webcrypto

import (
	"crypto/hmac"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
)

// timingSafeEqual is Cloudflare's extension of crypto.subtle. Unlike the standard methods, it is synchronous.
func timingSafeEqual(vm *js.VM, call goja.FunctionCall) goja.Value {
	a, b := bytesOf(vm, "timingSafeEqual", call.Argument(0)), bytesOf(vm, "timingSafeEqual", call.Argument(1))
	if len(a) != len(b) {
		vm.ThrowType("timingSafeEqual: both buffers must have the same byte length: compare their digests instead")
	}
	return vm.Runtime().ToValue(hmac.Equal(a, b))
}
