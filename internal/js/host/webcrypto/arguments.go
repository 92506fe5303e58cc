package webcrypto

import (
	"bytes"
	gocrypto "crypto"
	"maps"
	"slices"
	"strings"

	"github.com/dop251/goja"

	"github.com/dgate-io/caddy-dgate/internal/js"
	"github.com/dgate-io/caddy-dgate/internal/js/host/domexception"
	"github.com/dgate-io/caddy-dgate/internal/js/host/native"
)

// hashes maps Web Crypto names to hash functions. crypto.Hash.New panics unless the hash's package is linked into the
// binary; package host/crypto imports all of those packages.
var hashes = map[string]gocrypto.Hash{
	"SHA-1": gocrypto.SHA1, "SHA-256": gocrypto.SHA256, "SHA-384": gocrypto.SHA384, "SHA-512": gocrypto.SHA512,
}

// params is the algorithm argument of a crypto.subtle method, such as "SHA-256" or {name: "AES-GCM", iv}.
type params struct {
	vm     *js.VM
	method string // the crypto.subtle method, such as "sign"; used in errors and to check key usages
	name   string // the algorithm's name, as the script spelled it
	obj    *goja.Object
}

// algorithmArg parses v, the algorithm argument of the method what.
func algorithmArg(vm *js.VM, what string, v goja.Value) params {
	p := params{vm: vm, method: what}
	if obj, ok := v.(*goja.Object); ok && obj.ClassName() != "String" {
		p.obj = obj
		v = obj.Get("name")
	}
	if !goja.IsString(v) {
		vm.ThrowType("%s: expected an algorithm, a name or an object with a name, got %s", what, native.TypeName(v))
	}
	p.name = v.String()
	return p
}

// get returns the named algorithm parameter, or undefined.
func (p params) get(name string) goja.Value {
	if p.obj == nil {
		return goja.Undefined()
	}
	if v := p.obj.Get(name); v != nil {
		return v
	}
	return goja.Undefined()
}

// lookUpScheme looks up the algorithm p.name, ignoring case. It throws if the algorithm is not supported.
func (p params) lookUpScheme() *scheme {
	for i := range schemes {
		if strings.EqualFold(schemes[i].name, p.name) {
			return &schemes[i]
		}
	}

	names := make([]string, len(schemes))
	for i, s := range schemes {
		names[i] = s.name
	}
	p.throwUnsupported("algorithm", p.name, names)
	return nil
}

func (p params) throwUnsupported(what, name string, known []string) {
	domexception.Throw(
		p.vm, "NotSupportedError", "%s: the %s %q is not supported, expected one of %s", p.method, what, name,
		strings.Join(known, ", "),
	)
}

// hash returns the algorithm's "hash" parameter as a canonical name, such as "SHA-256". It throws if the hash is
// missing or not supported.
func (p params) hash() string { return hashOf(p.vm, p.method, p.get("hash")) }

// hashOf returns the canonical name of the hash algorithm v, or throws.
func hashOf(vm *js.VM, what string, v goja.Value) string {
	if native.IsNullish(v) {
		vm.ThrowType("%s: the algorithm needs a hash", what)
	}

	p := algorithmArg(vm, what, v)
	for name := range hashes {
		if strings.EqualFold(name, p.name) {
			return name
		}
	}
	p.throwUnsupported("hash", p.name, slices.Sorted(maps.Keys(hashes)))
	return ""
}

// curve returns the algorithm's "namedCurve" parameter, such as "P-256". It throws if the curve is not supported.
func (p params) curve() string {
	name := native.StringOrEmpty(p.get("namedCurve"))
	if curves[name] == nil {
		p.throwUnsupported("curve", name, []string{"P-256", "P-384", "P-521"})
	}
	return name
}

// bytes returns a copy of the named algorithm parameter, which must be a BufferSource.
func (p params) bytes(name string) []byte { return bytesOf(p.vm, p.method+": "+name, p.get(name)) }

// integerInRange returns the named algorithm parameter as an integer, and throws if it is out of range.
func (p params) integerInRange(name string, low, high int) int {
	v := p.get(name)
	f := v.ToFloat()
	isInteger := !native.IsNullish(v) && f == float64(int(f))
	if !isInteger || f < float64(low) || f > float64(high) {
		domexception.Throw(
			p.vm, "OperationError", "%s: %s is %s, expected an integer from %d to %d", p.method, name, v, low, high,
		)
	}
	return int(f)
}

// bytesOf returns a copy of a BufferSource. It throws for other values, including strings.
func bytesOf(vm *js.VM, what string, v goja.Value) []byte {
	b, ok := vm.BytesOf(v)
	if obj, isObject := v.(*goja.Object); !ok || !isObject || obj.ClassName() == "String" {
		vm.ThrowType("%s: expected an ArrayBuffer or a typed array, got %s", what, native.TypeName(v))
	}
	return bytes.Clone(b)
}

// usagesOf converts an array of key usages to strings.
func usagesOf(vm *js.VM, what string, v goja.Value) []string {
	obj, ok := v.(*goja.Object)
	if !ok {
		vm.ThrowType("%s: expected an array of usages, got %s", what, native.TypeName(v))
	}

	var list []string
	vm.Runtime().ForOf(obj, func(item goja.Value) bool {
		if s := item.String(); !slices.Contains(list, s) {
			list = append(list, s)
		}
		return len(list) < 100 // the iterator may be endless
	})
	return list
}
